// Command worker runs one node and executes the requests that arrive on its standard input. It
// exits when that input ends. The rig builds it against the previous release and against the working
// tree, so it may use only the API that both have.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// requestTimeout is generous, because workers must pass on a loaded machine.
const requestTimeout = time.Minute

func main() {
	var w worker
	var writing sync.Mutex
	out := json.NewEncoder(os.Stdout)
	for in := json.NewDecoder(os.Stdin); ; {
		var q protocol.Request
		if in.Decode(&q) != nil {
			return
		}
		go func() { // stops when the request is answered, or with the process
			ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
			defer cancel()
			reply, err := w.do(ctx, q)
			reply.ID = q.ID
			if err != nil {
				reply.Err, reply.Kind = err.Error(), classify(err)
			}
			writing.Lock()
			defer writing.Unlock()
			_ = out.Encode(reply) // fails only if the rig is gone
		}()
	}
}

func classify(err error) protocol.Kind {
	switch {
	case errors.Is(err, node.ErrUnknown):
		return protocol.Unknown
	case errors.Is(err, node.ErrHeld):
		return protocol.Held
	case errors.Is(err, node.ErrLost), errors.Is(err, node.ErrFenced), errors.Is(err, node.ErrNotHeld):
		return protocol.Lost
	case errors.Is(err, node.ErrNoQuorum), errors.Is(err, node.ErrClosed), errors.Is(err, context.DeadlineExceeded):
		return protocol.Unavailable
	}
	return protocol.Failed
}

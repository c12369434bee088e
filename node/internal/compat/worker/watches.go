package main

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// watches records the events of the worker's watches.
type watches struct {
	mu        sync.Mutex                 // guards the fields below
	revisions map[string][]node.Revision // by prefix
	err       error                      // of the last watch that ended
}

// do executes "watch", which watches the prefix Key from the revision Token on, and "watched", which
// returns the revisions of the events so far.
func (w *watches) do(n *node.Node, q protocol.Request) (protocol.Reply, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q.Op == "watched" {
		b, _ := json.Marshal(w.revisions) // Numbers always encode.
		return protocol.Reply{Value: string(b)}, w.err
	}
	if w.revisions == nil {
		w.revisions = map[string][]node.Revision{}
	}
	go func() { // Stops with the node.
		for e, err := range n.Shard(q.Key).Watch(context.Background(), q.Key, &node.WatchOptions{From: node.Revision(q.Token)}) {
			w.mu.Lock()
			if err == nil {
				w.revisions[q.Key] = append(w.revisions[q.Key], e.Revision)
			} else {
				w.err = err
			}
			w.mu.Unlock()
		}
	}()
	return protocol.Reply{}, nil
}

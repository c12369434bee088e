package rig

import (
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/compat/testproc"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A process is one run of a worker. It is safe for concurrent use.
type process struct {
	child   *testproc.Process
	lastID  atomic.Uint64
	pending sync.Map // chan protocol.Reply by request ID
}

// startProcess starts a worker and appends its standard error to the log file.
func startProcess(binary, log string) (*process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	p, cmd := new(process), exec.Command(binary)
	cmd.Stderr = file
	p.child, err = testproc.Start(cmd, p.read)
	return p, err
}

func (p *process) read(stdout io.Reader) {
	for replies := json.NewDecoder(stdout); ; {
		var r protocol.Reply
		if replies.Decode(&r) != nil {
			return // the log has the cause
		}
		if waiter, ok := p.pending.Load(r.ID); ok {
			waiter.(chan protocol.Reply) <- r
		}
	}
}

// do sends a request and waits for the reply. The worker bounds the time of each request.
func (p *process) do(q protocol.Request) protocol.Reply {
	q.ID = p.lastID.Add(1)
	reply := make(chan protocol.Reply, 1)
	p.pending.Store(q.ID, reply)
	defer p.pending.Delete(q.ID)
	// Encode writes once, and an os.File serialises its writes.
	if err := json.NewEncoder(p.child.Stdin).Encode(q); err != nil {
		return protocol.Reply{Kind: protocol.Unavailable, Err: "the process is not running: " + err.Error()}
	}
	select {
	case r := <-reply:
		return r
	case <-p.child.Done:
		return protocol.Reply{Kind: protocol.Unknown, Err: "the process exited"}
	}
}

func (p *process) kill() { p.child.Kill() }

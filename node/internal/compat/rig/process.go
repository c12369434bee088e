package rig

import (
	"encoding/json"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A process is one run of a worker. It is safe for concurrent use.
type process struct {
	cmd     *exec.Cmd
	exited  chan struct{}
	lastID  atomic.Uint64
	pending sync.Map // chan protocol.Reply by request ID

	mu    sync.Mutex // guards stdin
	stdin *json.Encoder
}

// startProcess starts a worker and appends its standard error to the log file.
func startProcess(binary, log string) (*process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	p := &process{cmd: exec.Command(binary), exited: make(chan struct{})}
	p.cmd.Stderr = file
	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	p.stdin = json.NewEncoder(stdin)
	go p.read(json.NewDecoder(stdout)) // stops when the process exits, which kill waits for
	return p, nil
}

func (p *process) read(stdout *json.Decoder) {
	defer close(p.exited)
	for {
		var r protocol.Reply
		if stdout.Decode(&r) != nil {
			_ = p.cmd.Wait() // the log has the cause
			return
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
	p.mu.Lock()
	err := p.stdin.Encode(q)
	p.mu.Unlock()
	if err != nil {
		return protocol.Reply{Kind: protocol.Unavailable, Err: "the process is not running: " + err.Error()}
	}
	select {
	case r := <-reply:
		return r
	case <-p.exited:
		return protocol.Reply{Kind: protocol.Unknown, Err: "the process exited"}
	}
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // fails only if the process has exited
	<-p.exited
}

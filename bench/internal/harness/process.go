package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// Environment variables that give a worker its system and the file for its profile.
const (
	workerEnv  = "OARLOCK_BENCH_SYSTEM"
	profileEnv = "OARLOCK_BENCH_PROFILE"
)

// patience is how long a process may take to end by itself once its stdin is closed.
const patience = 5 * time.Second

// A process is one run of a worker, seen from the parent. It is safe for concurrent use.
type process struct {
	cmd  *exec.Cmd
	log  string        // the file that its stderr is appended to
	gone chan struct{} // closed when it has exited and all its answers were delivered

	mu      sync.Mutex // guards what follows, and writing to stdin
	stdin   io.WriteCloser
	last    int // the ID of the last order
	waiting map[int]chan<- answer
}

// startProcess starts a worker for a system. If the parent is killed, the kernel kills the worker
// when the thread that started it exits.
func startProcess(system, log string) (*process, error) {
	binary, err := os.Executable()
	if err != nil {
		return nil, err
	}
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	p := &process{cmd: exec.Command(binary), log: log, gone: make(chan struct{}), waiting: map[int]chan<- answer{}}
	p.cmd.Env = append(os.Environ(), workerEnv+"="+system)
	p.cmd.Stderr, p.cmd.SysProcAttr = file, childAttr()
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start a process for %s: %w", system, err)
	}
	go p.listen(stdout) // stops when the process ends, which end waits for
	return p, nil
}

// listen delivers answers to the waiting callers.
func (p *process) listen(stdout io.Reader) {
	defer close(p.gone)
	for d := json.NewDecoder(stdout); ; {
		var a answer
		if err := d.Decode(&a); err != nil {
			break
		}
		p.mu.Lock()
		to := p.waiting[a.ID]
		delete(p.waiting, a.ID)
		p.mu.Unlock()
		if to != nil {
			to <- a
		}
	}
	_ = p.cmd.Wait() // the status does not matter: waiting callers learn of the exit
}

// ask sends an order and waits for the answer. The error wraps errors.ErrUnsupported if the system
// lacks the operation.
func (p *process) ask(ctx context.Context, o order) (answer, error) {
	heard := make(chan answer, 1)
	p.mu.Lock()
	p.last++
	o.ID = p.last
	p.waiting[o.ID] = heard
	err := json.NewEncoder(p.stdin).Encode(o)
	p.mu.Unlock()
	if err != nil {
		return answer{}, p.died(o.Do)
	}
	select {
	case a := <-heard:
		return a, a.failure(o.Do)
	case <-p.gone:
	case <-ctx.Done():
		return answer{}, fmt.Errorf("%s: %w", o.Do, context.Cause(ctx))
	}
	select {
	case a := <-heard: // the answer came just before the exit
		return a, a.failure(o.Do)
	default:
		return answer{}, p.died(o.Do)
	}
}

func (a answer) failure(do string) error {
	switch {
	case a.Unsupported:
		return fmt.Errorf("%s: %w", do, errors.ErrUnsupported)
	case a.Err != "":
		return fmt.Errorf("%s: %s", do, a.Err)
	}
	return nil
}

// died returns an error with the last lines of the process's log.
func (p *process) died(do string) error {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return fmt.Errorf("%s: the process has ended: %w", do, err)
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return fmt.Errorf("%s: the process has ended:\n%s", do, strings.Join(lines[max(0, len(lines)-8):], "\n"))
}

// kill ends the process without warning and waits until it is gone.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // an error means that the process has already exited
	<-p.gone
}

// end asks the process to end, and kills it if it does not.
func (p *process) end() {
	p.mu.Lock()
	_ = p.stdin.Close()
	p.mu.Unlock()
	t := time.NewTimer(patience)
	defer t.Stop()
	select {
	case <-p.gone:
	case <-t.C:
		p.kill()
	}
}

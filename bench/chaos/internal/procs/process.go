package procs

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/worker"
)

// A process is one run of a worker.
type process struct {
	cmd    *exec.Cmd
	opened chan string   // receives the node's address
	exited chan struct{} // closed once all events are in the log

	killed   atomic.Bool // the lab has sent SIGKILL
	stopping atomic.Bool // the lab has sent SIGTERM
	mayFail  atomic.Bool // the node has a reason to report an error
}

// spawn starts a worker. Its standard error is appended to the node's log file.
func (c *Cluster) spawn(binary string, spec worker.Spec) (*process, error) {
	path := filepath.Join(c.LogDir, fmt.Sprintf("node-%d.log", spec.Node))
	logFile, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer logFile.Close()
	if _, err := fmt.Fprintf(logFile, "--- %.1fs: starting %s\n", c.Now().Seconds(), filepath.Base(binary)); err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(binary), opened: make(chan string, 1), exited: make(chan struct{})}
	p.cmd.Env, p.cmd.Stderr, p.cmd.SysProcAttr = append(os.Environ(), worker.Variable+"=1"), logFile, childAttributes()
	in, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.Machines.Start(spec.Node, p.cmd); err != nil {
		return nil, err
	}
	_ = json.NewEncoder(in).Encode(spec) // fails only if the process has exited, which is reported

	go func() { // stops when the process has exited
		defer close(p.exited)
		p.collect(out, c.Log)
		if cause := p.wait(); cause != "" {
			c.crashed(spec.Node, fmt.Sprintf("%s; see %s", cause, path))
		}
	}()
	return p, nil
}

// collect adds the process's events to the log until its output ends.
func (p *process) collect(out io.Reader, log *history.Log) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var e history.Event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			continue // a kill has cut the line
		}
		log.Add(e)
		if e.Kind == history.Started {
			p.opened <- e.Name
		}
	}
}

// wait waits for the process. It returns how the process ended, unless a fault explains that. No
// fault explains a panic.
func (p *process) wait() (cause string) {
	_ = p.cmd.Wait() // ProcessState has the result
	switch status := p.cmd.ProcessState.ExitCode(); {
	case status == -1 && p.killed.Load(), status == 0 && p.stopping.Load(), status == worker.ExitFailed && p.mayFail.Load():
		return ""
	}
	return p.cmd.ProcessState.String()
}

func (p *process) running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

func (p *process) signal(s syscall.Signal) {
	if p.running() {
		_ = p.cmd.Process.Signal(s) // fails only if the process has exited
	}
}

func (p *process) kill() {
	if p.running() {
		p.killed.Store(true)
		p.signal(syscall.SIGKILL)
		<-p.exited
	}
}

// abort ends a process that hangs. It dumps its goroutines to the log, and counts as crashed.
func (p *process) abort() {
	p.signal(syscall.SIGQUIT)
	select {
	case <-p.exited:
	case <-time.After(time.Minute):
		p.signal(syscall.SIGKILL)
		<-p.exited
	}
}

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
	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A process is one run of a worker.
type process struct {
	child  *proc.Process
	opened chan string     // receives the node's address
	exited <-chan struct{} // closed once all events are in the log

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
	p, cmd := &process{opened: make(chan string, 1)}, exec.Command(binary)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), worker.Variable+"=1"), childAttributes()
	p.child, err = proc.Start(cmd, proc.Options{
		Log:   path,
		Start: func(cmd *exec.Cmd) error { return c.Machines.Start(spec.Node, cmd) },
		Read:  func(out io.Reader) { p.collect(out, c.Log) },
		Exited: func(state *os.ProcessState) {
			if !p.expects(state.ExitCode()) {
				c.crashed(spec.Node, fmt.Sprintf("%s; see %s", state, path))
			}
		},
	})
	if err != nil {
		return nil, err
	}
	p.exited = p.child.Done()
	_ = p.child.Send(spec) // fails only if the process has exited, which is reported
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

// expects reports whether a fault explains the exit status. No fault explains a panic.
func (p *process) expects(status int) bool {
	return status == -1 && p.killed.Load() || status == 0 && p.stopping.Load() || status == worker.ExitFailed && p.mayFail.Load()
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
		_ = p.child.Signal(s) // fails only if the process has exited
	}
}

func (p *process) kill() {
	if p.running() {
		p.killed.Store(true)
		p.child.Kill()
	}
}

// abort ends a process that hangs. It dumps its goroutines to the log, and counts as crashed.
func (p *process) abort() { p.child.Stop(syscall.SIGQUIT, time.Minute) }

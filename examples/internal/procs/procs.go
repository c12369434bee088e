//go:build unix

// Package procs starts an example's processes, exchanges one JSON object per line with them over
// stdin and stdout, and makes sure that they exit. It does not interpret the messages.
package procs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A Process is one run of a child process. Its methods must be called from one goroutine.
type Process struct {
	name  string
	log   string // the file that its stderr is appended to
	cmd   *exec.Cmd
	stdin io.WriteCloser
	gone  chan struct{} // closed when it has exited and all its reports were delivered
}

// Start starts a process. It passes each object that the process prints to hear, until the process
// exits or prints something that is not a T. Then it calls ended with the reason for the exit. One
// goroutine calls both functions, and End waits for that goroutine.
//
// The kernel kills the process when the thread that started it exits. Lock the calling goroutine to
// its thread if that thread could exit first.
func Start[T any](name, log, binary string, args []string, hear func(T), ended func(error)) (*Process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	p := &Process{name: name, log: log, cmd: exec.Command(binary, args...), gone: make(chan struct{})}
	p.cmd.Env, p.cmd.Stderr, p.cmd.SysProcAttr = Environ(), file, attr()
	p.stdin, err = p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() { // stops when the process ends, which End waits for
		defer close(p.gone)
		for d := json.NewDecoder(stdout); ; {
			var v T
			if err := d.Decode(&v); err != nil {
				break
			}
			hear(v)
		}
		ended(p.cmd.Wait())
	}()
	return p, nil
}

// Pid returns the process ID. The ID is not reused before Gone is closed.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Gone returns a channel that is closed once the process has exited and ended has returned.
func (p *Process) Gone() <-chan struct{} { return p.gone }

// Tell sends the process an order. It also works while the process is paused.
func (p *Process) Tell(order any) error {
	if err := json.NewEncoder(p.stdin).Encode(order); err != nil {
		return fmt.Errorf("tell %s: %w", p.name, err)
	}
	return nil
}

// Signal sends a signal to this process alone.
func (p *Process) Signal(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("send %v to %s: %w", s, p.name, err)
	}
	return nil
}

// Pause stops the process and waits until it has stopped, which takes a while on a busy machine. If
// the parent were killed in that interval, the kernel would find no stopped process to end.
func (p *Process) Pause() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for {
		var status syscall.WaitStatus
		switch _, err := syscall.Wait4(p.Pid(), &status, syscall.WUNTRACED, nil); {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return fmt.Errorf("wait for %s to stop: %w", p.name, err)
		case !status.Stopped():
			return fmt.Errorf("%s ended: %s", p.name, p.LastWords())
		default:
			return nil
		}
	}
}

// LastWords returns the last lines of the process's log.
func (p *Process) LastWords() string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(lines[max(0, len(lines)-5):], "\n")
}

// End closes the process's stdin and waits for it to exit. After patience has passed, End kills the
// process, even if it is paused.
func (p *Process) End(patience time.Duration) {
	_ = p.stdin.Close()
	t := time.NewTimer(patience)
	defer t.Stop()
	select {
	case <-p.gone:
		return
	case <-t.C:
	}
	_ = p.cmd.Process.Kill() // an error means that the process has already exited
	<-p.gone
}

// Environ returns the environment without oarlock's variables. A child that inherited OARLOCK_JOIN from the
// shell would join the user's own cluster.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "OARLOCK_") })
}

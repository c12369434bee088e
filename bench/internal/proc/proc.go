// Package proc runs the child processes of the benchmarks and the fault lab. A parent talks to its
// child in JSON over standard input and output. On Linux, a child never outlives its parent.
package proc

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// Options says how a process is connected. The zero value is valid.
type Options struct {
	// Log is the file to which standard error is appended. Empty means the parent's standard error.
	Log string
	// Start replaces cmd.Start, for example to enter a namespace first.
	Start func(*exec.Cmd) error
	// Read consumes standard output in the background. If it is nil, the caller uses Receive.
	Read func(io.Reader)
	// Exited is called after Read has returned and the process has exited, before Done is closed.
	Exited func(*os.ProcessState)
}

// A Process is a running child. End it with Stop or Kill.
type Process struct {
	process *os.Process
	stdin   io.WriteCloser
	stdout  *os.File
	replies *json.Decoder
	done    chan struct{}
	log     string
}

// Self returns a command that runs this program again. The end of ctx kills the process.
func Self(ctx context.Context, args ...string) *exec.Cmd {
	path, err := os.Executable()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Err = cmp.Or(err, cmd.Err)
	return cmd
}

// Environ returns the environment without oarlock's variables. A child that inherited OARLOCK_JOIN from the
// shell would join the user's own cluster.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "OARLOCK_") })
}

// Start starts cmd, whose standard streams must be unset.
func Start(cmd *exec.Cmd, o Options) (*Process, error) {
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, cmp.Or(cmd.SysProcAttr, attributes())
	if o.Log != "" {
		log, err := os.OpenFile(o.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		defer log.Close()
		cmd.Stderr = log
	}
	if o.Start == nil {
		o.Start = (*exec.Cmd).Start
	}
	// Wait would close a StdoutPipe before Receive has read the last reply.
	stdout, childEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childEnd.Close()
	cmd.Stdout = childEnd
	done := make(chan struct{})
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = onOwnThread(func() error { return o.Start(cmd) }, done)
	}
	if err != nil {
		stdout.Close()
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	p := &Process{cmd.Process, stdin, stdout, json.NewDecoder(stdout), done, o.Log}
	go func() { // Stops when the process has exited. Stop and Kill wait for it.
		defer close(p.done)
		if o.Read != nil {
			o.Read(stdout)
			defer stdout.Close()
		}
		_ = cmd.Wait() // ProcessState has the result.
		if o.Exited != nil {
			o.Exited(cmd.ProcessState)
		}
	}()
	return p, nil
}

// onOwnThread calls start on a thread that lives until done is closed. The kernel kills a child when
// the thread that started it exits, and another goroutine could lock and end a shared thread.
func onOwnThread(start func() error, done <-chan struct{}) error {
	started := make(chan error)
	go func() { // Stops when start has failed or the process has exited.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := start()
		started <- err
		if err == nil {
			<-done
		}
	}()
	return <-started
}

// Pid returns the ID of the process.
func (p *Process) Pid() int { return p.process.Pid }

// Done is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Send writes one value to standard input. Concurrent values do not interleave.
func (p *Process) Send(v any) error { return json.NewEncoder(p.stdin).Encode(v) }

// Receive reads the next value from standard output. It is not safe for concurrent use.
func (p *Process) Receive(v any) error { return p.replies.Decode(v) }

// LogTail returns a line break and the last lines of Options.Log, or nothing if there are none.
func (p *Process) LogTail() string {
	text, _ := os.ReadFile(p.log) // The log only adds detail to another error.
	if len(text) == 0 {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return "\n" + strings.Join(lines[max(0, len(lines)-8):], "\n")
}

// Signal sends s. It fails if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.process.Signal(s) }

// Stop sends s, or closes standard input if s is nil, and waits for the process to exit. After the
// timeout it kills the process.
func (p *Process) Stop(s os.Signal, timeout time.Duration) {
	if s == nil {
		p.stdin.Close()
	} else {
		_ = p.Signal(s)
	}
	defer time.AfterFunc(timeout, func() { _ = p.Signal(os.Kill) }).Stop()
	<-p.done
	p.stdout.Close()
}

// Kill ends the process without warning, and waits until it has exited.
func (p *Process) Kill() { p.Stop(os.Kill, 0) }

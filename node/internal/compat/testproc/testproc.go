// Package testproc runs the child processes of tests. A child exits when its standard input closes.
package testproc

import (
	"errors"
	"io"
	"os"
	"os/exec"
)

// A Process is a running child. End it with Stop or Kill.
type Process struct {
	Stdin io.WriteCloser
	Done  chan struct{} // closed when the process has exited and its output has been read

	process *os.Process
	err     error // of the exit; set before Done is closed
}

// Start starts cmd, and calls read with its standard output in the background.
func Start(cmd *exec.Cmd, read func(io.Reader)) (*Process, error) {
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Stdin: stdin, Done: make(chan struct{}), process: cmd.Process}
	go func() { // Stops when the process has exited. Stop and Kill wait for it.
		defer close(p.Done)
		read(stdout)
		p.err = cmd.Wait()
	}()
	return p, nil
}

// Signal sends s. It fails if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.process.Signal(s) }

// Stop closes standard input, waits for the process, and returns an error if the process failed.
func (p *Process) Stop() error {
	p.Stdin.Close()
	<-p.Done
	return p.err
}

// Kill ends the process without warning, and waits until it has exited.
func (p *Process) Kill() {
	_ = p.Signal(os.Kill)
	<-p.Done
}

package main

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// A child is a server that is not a Go library, and runs beside its member's process.
type child struct {
	cmd  *exec.Cmd
	gone chan struct{} // closed when it has ended
}

// startChild starts a server. The kernel kills the server when this process exits for any reason.
func startChild(dir, name string, args ...string) (*child, error) {
	c := &child{cmd: exec.Command(name, args...), gone: make(chan struct{})}
	c.cmd.Dir, c.cmd.Stderr = dir, os.Stderr
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() { // stops when the server ends, which end waits for
		defer close(c.gone)
		_ = c.cmd.Wait()
	}()
	return c, nil
}

// end asks the server to end, kills it if it does not, and waits until it is gone.
func (c *child) end() {
	_ = c.cmd.Process.Signal(syscall.SIGTERM) // an error means that the server has already exited
	select {
	case <-c.gone:
	case <-time.After(2 * time.Second):
		_ = c.cmd.Process.Kill()
		<-c.gone
	}
}

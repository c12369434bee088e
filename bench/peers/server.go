package main

import (
	"io"
	"os/exec"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// startServer starts a server that is not a Go library, beside its member's process.
func startServer(dir, name string, args ...string) (*proc.Process, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	return proc.Start(cmd, proc.Options{Read: func(out io.Reader) { _, _ = io.Copy(io.Discard, out) }})
}

func stopServer(p *proc.Process) { p.Stop(syscall.SIGTERM, 2*time.Second) }

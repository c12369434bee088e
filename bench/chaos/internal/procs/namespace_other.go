//go:build !linux

package procs

import (
	"errors"
	"os/exec"
	"syscall"
)

var errNotLinux = errors.New("namespaces need Linux")

// Isolated is not available on this system.
func Isolated(string, int) (Machines, error) { return nil, errNotLinux }

// AsRoot is not available on this system.
func AsRoot(*exec.Cmd) error { return errNotLinux }

// childAttributes keep Ctrl-C from a child.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

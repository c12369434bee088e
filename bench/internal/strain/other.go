//go:build !linux

package strain

import (
	"errors"
	"os/exec"
)

// Poll computes on this system.
func Poll() { Compute() }

// Start fails on this system.
func (*Disk) Start(*exec.Cmd) error { return errors.New("slow syncs need Linux") }

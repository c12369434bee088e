//go:build !linux

package main

import (
	"errors"
	"os/exec"
)

func isolate(cmd *exec.Cmd) { cmd.Err = errors.New("this benchmark needs Linux") }

//go:build unix

package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// inBackground reports whether in is a terminal on which this process is a background job. Reading
// from that terminal would suspend the process.
func inBackground(in any) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	foreground, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP)
	own, _ := unix.Getpgid(0) // The process's own group always exists.
	return err == nil && foreground != own
}

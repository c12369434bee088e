//go:build unix && !linux

package procs

import "syscall"

// attr puts a process in its own process group, so that a terminal interrupt reaches only the
// parent, which then ends its children. If the parent is killed, the kernel ends any paused process
// in such a group, which could not notice the end of its stdin.
func attr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}

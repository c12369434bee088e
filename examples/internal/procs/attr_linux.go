package procs

import "syscall"

// attr puts a process in its own process group, so that a terminal interrupt reaches only the
// parent, which then ends its children. If the parent is killed, the kernel kills the process, even
// a paused process that cannot notice the end of its stdin.
func attr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

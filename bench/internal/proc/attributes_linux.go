package proc

import "syscall"

// attributes puts a process in its own process group, so that a terminal interrupt reaches only the
// parent, which then ends its children. If the parent is killed, the kernel kills the process.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

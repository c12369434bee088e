package supervise

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// sharedClock has the same reading in all processes, and runs while the machine is suspended.
const sharedClock = unix.CLOCK_BOOTTIME

// executable returns a path of this program that stays valid when its file is replaced. The path also
// gives the watchdog another name, so killing the holder by name spares the watchdog.
func executable() (string, error) {
	const path = "/proc/self/exe"
	_, err := os.Stat(path)
	return path, err
}

// adoptOrphans makes the watchdog reap the command's orphans. In a container without an init process
// they would remain as zombies, and the group would never be empty.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// commandAttributes kill the command's first process if holder and watchdog die together.
func commandAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

//go:build unix

package supervise

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// A process is an entry of the system's process table.
type process struct {
	pid, parent, group int
	zombie, stopped    bool
	stoppedBy          syscall.Signal // zero if the system does not tell
}

// Session returns the ID of this process's session, which a supervised command shares.
func Session() int {
	session, _ := unix.Getsid(0) // The process's own session always exists.
	return session
}

// supervised returns the command's processes. Only the watchdog, which adopts orphans, may call it.
func supervised() []process {
	self := os.Getpid()
	return descendants(func(p process) bool { return p.parent == self })
}

// signalAll sends a signal to the command's group, and to its descendants in other groups.
func (j *job) signalAll(s syscall.Signal) {
	_ = j.signal(s)
	for _, p := range supervised() {
		if p.group != j.group {
			_ = unix.Kill(p.pid, s)
		}
	}
}

func groupExists(group int) bool { return !errors.Is(unix.Kill(-group, 0), unix.ESRCH) }

// ended reports whether at most zombies remain of the command. A daemon may never reap them.
func (j *job) ended() bool {
	zombies := false
	for range 3 { // One pass misses the child of a process that forks and exits meanwhile.
		for _, p := range supervised() {
			if !p.zombie {
				return false
			}
			zombies = zombies || p.group == j.group
		}
	}
	return zombies || !groupExists(j.group) // The table may hide the processes of other users.
}

// killOrphans kills the command after the watchdog's death. Its processes no longer have a common
// ancestor, so they are recognised by their group or their environment.
func killOrphans(group int, mark string) {
	killed := map[int]bool{}
	for before := -1; before < len(killed); { // A process may fork until it is killed.
		before = len(killed)
		found := descendants(func(p process) bool { return group > 0 && p.group == group || p.hasMark(mark) })
		if group > 0 {
			_ = unix.Kill(-group, unix.SIGKILL)
		}
		for _, p := range found {
			if unix.Kill(p.pid, unix.SIGKILL) == nil {
				killed[p.pid] = true
			}
		}
	}
}

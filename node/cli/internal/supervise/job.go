//go:build unix

package supervise

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/mattn/go-isatty"
	"golang.org/x/sys/unix"
)

// A job makes the process groups of the holder and the command look like one job to a shell.
//
// Only one group can be in the foreground of a terminal. A command that was typed at a prompt gets
// the terminal at once. In a script or a pipeline, other processes of the holder's group may need
// it, so the command gets it only when the system stops the command for using it.
type job struct {
	send   func(report)
	tty    int // the controlling terminal, or -1
	holder int // the holder's process group
	group  int // the command's process group, which is also the ID of its first process

	wantsTerminal bool
	suspending    bool          // SIGTSTP was passed on
	interrupted   bool          // SIGINT was passed on
	raised        bool          // the holder was told to stop until it has the terminal
	nextSearch    time.Duration // see findStopped
}

func newJob(send func(report)) *job {
	j := &job{send: send, tty: -1}
	j.holder, _ = unix.Getpgid(os.Getppid())
	if fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err == nil {
		j.tty = fd
	}
	return j
}

// attributes returns those with which to start the command.
func (j *job) attributes() *syscall.SysProcAttr {
	typedAtPrompt := j.holder == os.Getppid() && isatty.IsTerminal(0) && isatty.IsTerminal(1)
	if typedAtPrompt && j.inForeground(j.holder) {
		j.wantsTerminal = true
	}
	a := commandAttributes()
	if j.wantsTerminal {
		a.Foreground, a.Ctty = true, j.tty
	}
	return a
}

// started records the command's first process, which is nil if the start failed.
func (j *job) started(p *os.Process) {
	// This lets a background process choose the foreground group. The command must not inherit it.
	signal.Ignore(unix.SIGTTOU)
	if p != nil {
		j.group = p.Pid
	} else if j.wantsTerminal {
		_ = unix.IoctlSetPointerInt(j.tty, unix.TIOCSPGRP, j.holder)
	}
}

func (j *job) signal(s syscall.Signal) error { return unix.Kill(-j.group, s) }

// forward sends a signal to the command's group.
func (j *job) forward(s syscall.Signal) {
	switch s {
	case unix.SIGCONT:
		j.suspending, j.raised = false, false
		if j.wantsTerminal {
			j.moveTerminal(j.holder, j.group)
		}
	case unix.SIGTSTP:
		j.suspending = true
	case unix.SIGINT:
		j.interrupted = true
	}
	_ = j.signal(s)
	if s == unix.SIGTERM || s == unix.SIGHUP || s == unix.SIGINT {
		_ = j.signal(unix.SIGCONT) // A stopped process would not act on the signal.
	}
}

// stopped handles a stop of the command. If job control caused it, the holder must stop too, or the
// shell would never show its prompt.
func (j *job) stopped(by syscall.Signal) {
	switch {
	case by == unix.SIGTTIN || by == unix.SIGTTOU:
		j.wantsTerminal = true
		if j.inForeground(j.holder) || j.inForeground(j.group) {
			j.forward(unix.SIGCONT)
		} else if !j.raised {
			j.raised = true
			j.send(report{Raise: by, Job: true})
		}
	case !j.suspending && !j.inForeground(j.group): // A user or a debugger stopped only the command.
	case j.holder == Session(): // There is no shell that could continue the holder.
		j.forward(unix.SIGCONT)
	default:
		// The holder catches SIGTSTP, so that signal would not stop it.
		j.send(report{Raise: unix.SIGSTOP, Job: j.moveTerminal(j.group, j.holder)})
	}
}

// findStopped looks for a process of the group that was stopped for using the terminal. The system
// tells only its parent, and a first process such as timeout does not stop along with it.
func (j *job) findStopped() {
	began := now()
	due := j.tty >= 0 && began >= j.nextSearch
	if !due || j.suspending || j.inForeground(j.group) {
		return
	}
	for _, p := range supervised() {
		if p.stoppedBy == 0 && j.inForeground(j.holder) {
			p.stoppedBy = unix.SIGTTIN
		}
		descendant := p.group == j.group && p.pid != j.group
		usedTerminal := p.stoppedBy == unix.SIGTTIN || p.stoppedBy == unix.SIGTTOU
		if p.stopped && descendant && usedTerminal {
			j.stopped(p.stoppedBy)
			break
		}
	}
	j.nextSearch = began + min(100*(now()-began), time.Second) // The search costs more with many processes.
}

// finish returns the terminal. If Ctrl-C reached only the command, a calling script gets it now.
func (j *job) finish(diedOf syscall.Signal) {
	from := j.group
	last, err := unix.IoctlGetInt(j.tty, unix.TIOCGPGRP)
	hasForeground := err == nil && last > 1
	if hasForeground && j.wantsTerminal && !groupExists(last) {
		from = last // A descendant was killed while its own group had the terminal.
	}
	if j.moveTerminal(from, j.holder) && diedOf == unix.SIGINT && !j.interrupted {
		j.send(report{Raise: unix.SIGINT, Job: true})
	}
}

func (j *job) inForeground(group int) bool {
	foreground, err := unix.IoctlGetInt(j.tty, unix.TIOCGPGRP)
	return err == nil && group > 0 && foreground == group
}

// moveTerminal reports whether the terminal belonged to one group and now belongs to the other.
func (j *job) moveTerminal(from, to int) bool {
	return j.inForeground(from) && unix.IoctlSetPointerInt(j.tty, unix.TIOCSPGRP, to) == nil
}

//go:build unix

package supervise

import (
	"cmp"
	"encoding/gob"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// linger is how long other processes may outlive the command before they get
// SIGTERM. A filter such as tee needs a moment to write the last output.
const linger = time.Second

// The watchdog takes the process over during initialization. A program that embeds the commands may
// do anything in its main function, and may mount them under any name.
func init() {
	if len(os.Args) != 2 || os.Args[0] != watchdogName {
		return
	}
	if fd, err := strconv.Atoi(os.Args[1]); err == nil {
		unix.CloseOnExec(fd)
		serve(os.NewFile(uintptr(fd), "holder"))
	}
	syscall.Exit(0)
}

// A watchdog supervises one command. All times are readings of sharedClock.
type watchdog struct {
	reports   *gob.Encoder
	job       *job
	witness   witness
	killAfter time.Duration

	deadline time.Duration  // the end of the lease
	exitedAt time.Duration  // when the command's first process ended; zero while it runs
	killAt   time.Duration  // zero until the group has received SIGTERM
	diedOf   syscall.Signal // the signal that ended the first process, if any
	result   Result
}

// serve is the watchdog's main function. It returns when the holder and the command are gone.
func serve(socket *os.File) {
	notifyFatal(make(chan os.Signal, 1)) // A service manager signals all processes of a service.
	children := make(chan os.Signal, 1)
	signal.Notify(children, unix.SIGCHLD)
	adoptOrphans()
	w := &watchdog{reports: gob.NewEncoder(socket)}
	w.job = newJob(w.send)
	orders := receive[order](socket)
	first := <-orders
	if first.Start == nil {
		return
	}
	w.deadline, w.killAfter = first.Deadline, first.Start.KillAfter
	if first.Terminate || now() >= w.deadline {
		w.send(report{Done: true, Result: Result{Terminated: true}})
	} else if err := w.start(first.Start); err != nil {
		errno, _ := errors.AsType[syscall.Errno](err)
		w.send(report{Errno: cmp.Or(errno, unix.EINVAL)})
	} else {
		w.send(report{Group: w.job.group})
		if first.Start.Witness {
			w.witness = startWitness(w.job.group)
		}
		w.watch(orders, children)
		w.job.finish(w.diedOf)
		w.send(report{Done: true, Result: w.result})
	}
	for range orders { // Closing the socket with unread orders could discard the last report.
	}
}

// send ignores errors, because a dead holder also closes the channel of orders.
func (w *watchdog) send(r report) { _ = w.reports.Encode(r) }

func (w *watchdog) start(c *Command) error {
	command := func(path string, args []string) *exec.Cmd {
		return &exec.Cmd{
			Path: path, Args: args, Env: append(os.Environ(), c.Env...),
			Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, SysProcAttr: w.job.attributes(),
		}
	}
	cmd := command(c.Path, c.Args)
	err := cmd.Start()
	if errors.Is(err, unix.ENOEXEC) { // Like a shell, run a script that has no #! line.
		cmd = command("/bin/sh", append([]string{"sh", c.Path}, c.Args[1:]...))
		err = cmd.Start()
	}
	w.job.started(cmd.Process)
	return err
}

// watch returns when the command's processes have ended.
func (w *watchdog) watch(orders <-chan order, children <-chan os.Signal) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for terminate := false; ; {
		select {
		case o, ok := <-orders:
			if !ok {
				orders = nil
			}
			terminate, w.deadline = terminate || !ok || o.Terminate, max(w.deadline, o.Deadline)
			if o.Signal != 0 {
				w.note(o.Signal)
				w.job.forward(o.Signal)
			}
		case <-children:
		case <-ticker.C:
		}
		childless := w.reap()
		if w.exitedAt >= w.deadline { // This process was paused, so the command may have overrun.
			w.result.Terminated = true
		}
		if w.exitedAt != 0 {
			w.witness.dismiss()
		}
		if w.exitedAt != 0 && w.witness.pid == 0 && w.jobIsGone(childless) {
			w.reap() // A background process may have failed since the last call.
			return
		}
		w.enforce(terminate)
		if w.killAt == 0 {
			w.job.findStopped()
		}
	}
}

// note records a signal that the command has received from anybody but the watchdog.
func (w *watchdog) note(s syscall.Signal) {
	if w.result.Signal == 0 && w.killAt == 0 && slices.Contains(fatalSignals(), os.Signal(s)) {
		w.result.Signal = s
	}
}

// reap collects the children that have exited or stopped, and reports whether no child remains.
func (w *watchdog) reap() (childless bool) {
	for {
		var status unix.WaitStatus
		switch pid, err := unix.Wait4(-1, &status, unix.WNOHANG|unix.WUNTRACED, nil); {
		case pid <= 0:
			return errors.Is(err, unix.ECHILD)
		case pid == w.witness.pid && !status.Stopped():
			w.witness = witness{}
			w.note(status.Signal())
		case pid != w.job.group:
			// A signal does not count, because scripts commonly kill their helpers at the end.
			code := status.ExitStatus()
			failed := code > 0 && (code <= 128 || code == 255)
			lingering := w.exitedAt != 0 && w.killAt == 0
			if lingering && failed {
				w.result.LateFailure = true
			}
		case status.Exited():
			w.exitedAt, w.result.Code = now(), status.ExitStatus()
		case status.Signaled():
			w.exitedAt, w.result.Code, w.diedOf = now(), signalCode(status.Signal()), status.Signal()
		case w.killAt == 0:
			w.job.stopped(status.StopSignal())
		}
	}
}

// jobIsGone reports whether no process of the job is left. childless is the result of reap.
func (w *watchdog) jobIsGone(childless bool) bool {
	return childless && !groupExists(w.job.group) || w.job.ended()
}

// enforce sends SIGTERM and SIGKILL when they are due.
func (w *watchdog) enforce(terminate bool) {
	t, running := now(), w.exitedAt == 0
	lingeredTooLong := !running && t >= w.exitedAt+linger
	mustStop := terminate || t >= w.deadline || lingeredTooLong
	if w.killAt == 0 && mustStop {
		// The lock-delay counts from the deadline, even if this process noticed it late.
		w.killAt = min(t, w.deadline) + w.killAfter
		w.result.Terminated, w.result.Leftovers = running || w.result.Terminated, !running
		w.job.signalAll(unix.SIGTERM)
		w.job.signalAll(unix.SIGCONT) // A stopped process would not act on the signal.
	}
	if w.killAt != 0 && t >= w.killAt {
		w.job.signalAll(unix.SIGKILL)
		if running { // The first process may have moved to another session.
			_ = unix.Kill(w.job.group, unix.SIGKILL)
		}
	}
}

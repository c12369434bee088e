//go:build unix

package supervise

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A Supervisor is the holder's side of one watchdog, and runs at most one command. It is not safe
// for concurrent use.
type Supervisor struct {
	watchdog *exec.Cmd
	socket   *os.File
	orders   *gob.Encoder
	reports  <-chan report
	stderr   io.Writer

	signals chan os.Signal
	cancel  context.CancelCauseFunc
	// pause stops the goroutine that reads signals outside Run, and waits for it.
	pause func()
	// stopDue counts the ticks within which a raised SIGTTIN or SIGTTOU must stop this process.
	stopDue int
}

// New starts a watchdog. Before and after Run, a fatal signal ends the returned context with a
// *SignalError. The caller must call Close.
func New(ctx context.Context, streams Streams) (*Supervisor, context.Context, error) {
	s := &Supervisor{stderr: streams.Err, signals: make(chan os.Signal, 16)}
	if err := s.startWatchdog(streams); err != nil {
		return nil, nil, fmt.Errorf("start the watchdog: %w", err)
	}
	ctx, s.cancel = context.WithCancelCause(ctx)
	notifyFatal(s.signals)
	s.cancelOnSignal()
	return s, ctx, nil
}

// cancelOnSignal makes fatal signals end the context of New, until pause is called.
func (s *Supervisor) cancelOnSignal() {
	stop := make(chan struct{})
	s.pause = func() { stop <- struct{}{} }
	go func() { // Stops with pause.
		for {
			select {
			case sig := <-s.signals:
				if slices.Contains(fatalSignals(), sig) {
					s.cancel(&SignalError{sig.(syscall.Signal)})
				}
			case <-stop:
				return
			}
		}
	}()
}

func (s *Supervisor) startWatchdog(streams Streams) error {
	path, err := executable()
	if err != nil {
		return err
	}
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	files := append(inheritedFiles(), theirs)
	s.watchdog = &exec.Cmd{
		Path: path, Args: []string{watchdogName, strconv.Itoa(2 + len(files))},
		Stdin: streams.In, Stdout: streams.Out, Stderr: streams.Err, ExtraFiles: files,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
		WaitDelay:   time.Second, // A process that left the group may keep a stream open.
	}
	err = s.watchdog.Start()
	for _, f := range files {
		f.Close()
	}
	if err != nil {
		ours.Close()
		return err
	}
	s.socket, s.orders, s.reports = ours, gob.NewEncoder(ours), receive[report](ours)
	return nil
}

func socketPair() (a, b *os.File, err error) {
	syscall.ForkLock.RLock() // No other child may inherit an end, or the socket would never close.
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, err
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "watchdog"), os.NewFile(uintptr(fds[1]), "holder"), nil
}

// inheritedFiles returns copies of the descriptors from 3 on that the caller of this program has
// opened for the command, up to the first gap. The socket takes the gap, and later descriptors are
// inherited as they are.
func inheritedFiles() (files []*os.File) {
	for fd := uintptr(3); ; fd++ {
		if flags, err := unix.FcntlInt(fd, unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC != 0 {
			return files
		}
		dup, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return files
		}
		files = append(files, os.NewFile(uintptr(dup), "inherited"))
	}
}

// Run runs the command, passes signals on to its process group, and returns when its descendants
// have ended. They are terminated when ctx ends or remaining, the time left of the lease, runs out.
// The context must derive from that of New.
//
// After an error other than ErrStart, the processes were killed but may not have ended yet.
func (s *Supervisor) Run(ctx context.Context, c Command, remaining func() time.Duration) (Result, error) {
	s.pause()
	defer s.cancelOnSignal()
	signal.Notify(s.signals, unix.SIGUSR1, unix.SIGUSR2, unix.SIGWINCH, unix.SIGTSTP, unix.SIGCONT)
	// The clock is read first, so a pause between the two calls only makes the deadline earlier.
	deadline := func() time.Duration { return now() + remaining() }
	s.send(order{Start: &c, Deadline: deadline(), Terminate: ctx.Err() != nil})
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for group, ended := 0, ctx.Done(); ; {
		select {
		case <-ticker.C:
			_ = s.watchdog.Process.Signal(unix.SIGCONT) // A stopped watchdog would end nothing.
			s.send(order{Deadline: deadline()})
			s.checkOrphaned()
		case <-ended:
			ended = nil
			s.send(order{Terminate: true})
		case sig := <-s.signals:
			if sig == unix.SIGCONT {
				s.stopDue = 0
			}
			s.send(order{Signal: sig.(syscall.Signal)})
		case r, ok := <-s.reports:
			group = max(group, r.Group)
			switch {
			case !ok:
				killOrphans(group, c.Mark)
				return Result{}, errors.New("the watchdog died, so the command was killed")
			case r.Errno != 0:
				return Result{}, fmt.Errorf("%w %s: %w", ErrStart, c.Path, r.Errno)
			case r.Done:
				return r.Result, nil
			case r.Raise != 0:
				s.raise(r, remaining())
			}
		}
	}
}

// send ignores errors, because a dead watchdog also closes the channel of reports.
func (s *Supervisor) send(o order) { _ = s.orders.Encode(o) }

// raise lets the calling shell see what the terminal did to the command.
func (s *Supervisor) raise(r report, remaining time.Duration) {
	// Another kind of writer is in use by the goroutine that copies the command's output.
	if f, ok := s.stderr.(*os.File); ok && r.Raise == unix.SIGSTOP {
		_, _ = fmt.Fprintf(f, "\nThe command is terminated unless you continue it within %v.\n", remaining.Truncate(time.Second))
	}
	pid := os.Getpid()
	if r.Job {
		pid = 0
	}
	if r.Raise == unix.SIGTTIN || r.Raise == unix.SIGTTOU {
		s.stopDue = int(time.Second / tick)
	}
	_ = unix.Kill(pid, r.Raise)
}

// checkOrphaned ends a command that waits for a terminal that it will never get. The system does not
// stop a process group that no shell controls, so the holder would keep its lease forever.
func (s *Supervisor) checkOrphaned() {
	if s.stopDue == 1 {
		s.send(order{Signal: unix.SIGTERM})
	}
	s.stopDue = max(s.stopDue-1, 0)
}

// Close ends the watchdog, waits for the command's output, and stops catching signals.
func (s *Supervisor) Close() {
	s.cancel(nil)
	s.pause()
	_ = s.watchdog.Process.Kill()
	_ = unix.Shutdown(int(s.socket.Fd()), unix.SHUT_RDWR)
	for range s.reports {
	}
	s.socket.Close()
	signal.Stop(s.signals)
	_ = s.watchdog.Wait()
}

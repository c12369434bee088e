//go:build unix

package supervise

import (
	"encoding/gob"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// watchdogName is the first argument of the watchdog. The second is its socket's descriptor.
	watchdogName = "lease-watchdog"
	// tick is how often the holder sends the deadline, and the watchdog reads the clock. A single
	// timer would not count the time in which the machine is suspended.
	tick = 50 * time.Millisecond
)

// An order is a message from the holder to the watchdog. Zero fields have no effect.
type order struct {
	Start     *Command
	Deadline  time.Duration  // the end of the lease, by sharedClock
	Signal    syscall.Signal // to pass on
	Terminate bool
}

// A report is a message from the watchdog to the holder. The last one has Errno or Done.
type report struct {
	Group  int            // the command has started in this process group
	Errno  syscall.Errno  // the command could not be started
	Raise  syscall.Signal // the holder should send itself this signal
	Job    bool           // Raise is for the holder's whole process group
	Done   bool           // the command's processes have ended
	Result Result
}

// receive delivers the messages from r, and closes the channel at the first error.
func receive[T any](r io.Reader) <-chan T {
	messages := make(chan T)
	go func() { // Stops when the other process has exited and the channel has been drained.
		defer close(messages)
		for d := gob.NewDecoder(r); ; {
			var m T
			if d.Decode(&m) != nil {
				return
			}
			messages <- m
		}
	}()
	return messages
}

func now() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(sharedClock, &t) // It fails only for an unknown clock.
	return time.Duration(t.Nano())
}

// fatalSignals returns the signals that are commonly sent to end a process.
func fatalSignals() []os.Signal {
	return []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGABRT, unix.SIGALRM}
}

// notifyFatal catches the fatal signals. A signal that is ignored, as under nohup, stays so, and the
// command inherits that.
func notifyFatal(c chan<- os.Signal) {
	for _, s := range fatalSignals() {
		if !signal.Ignored(s) {
			signal.Notify(c, s)
		}
	}
}

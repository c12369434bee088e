package supervise

import (
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"
)

// ErrStart means that the system refused to execute the command.
var ErrStart = errors.New("cannot execute the command")

// Streams are the command's standard streams. The command inherits those that are files.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// A Command is a program to run.
type Command struct {
	Path      string
	Args      []string      // including the program's name
	Env       []string      // added to the environment of this process
	KillAfter time.Duration // between SIGTERM and SIGKILL
	// Mark is text in Env that no other command has. It identifies the processes if the watchdog dies.
	Mark string
	// Witness adds a process to the command's group, so that Result.Signal covers signals to that group.
	Witness bool
}

// A Result says how a command ended.
type Result struct {
	Code int // the exit code, or 128 plus the number of a fatal signal
	// Terminated means that the lease or the context ended before the command did. The command may
	// not have started, and a Code of 0 does not mean that its work is complete.
	Terminated bool
	// Leftovers means that processes outlived the command, and were terminated.
	Leftovers bool
	// LateFailure means that a process outlived the command, and then exited with an error.
	LateFailure bool
	// Signal is the first fatal signal that the command was sent, if any. The command may have caught it.
	Signal syscall.Signal
}

// A SignalError is the cause with which a signal ends the context of New.
type SignalError struct{ Signal syscall.Signal }

func (e *SignalError) Error() string { return fmt.Sprintf("received the signal %q", e.Signal) }

// Code returns the exit code that a shell reports for the signal.
func (e *SignalError) Code() int { return signalCode(e.Signal) }

func signalCode(s syscall.Signal) int { return 128 + int(s) }

// LockDelay returns how long after the end of a lease its command may still run. A time daemon may
// slow the watchdog's clock by a tenth, and a busy machine takes a moment to kill a process.
func LockDelay(lease, killAfter time.Duration) time.Duration {
	return killAfter + (lease+killAfter)/9 + time.Second
}

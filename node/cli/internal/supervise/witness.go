//go:build unix

package supervise

import (
	"io"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// A witness is an idle process in the command's group. Its death reveals a fatal signal that went to
// that group directly, such as Ctrl-C. The zero witness does nothing.
type witness struct {
	pid   int
	input io.Closer
}

// startWitness must be called after the start of the command, which must not inherit ignored signals.
func startWitness(group int) witness {
	signal.Ignore(unix.SIGUSR1, unix.SIGUSR2, unix.SIGTSTP, unix.SIGTTIN)
	cmd := exec.Command("cat")
	if cmd.Err != nil {
		cmd = exec.Command("/bin/cat")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: group}
	input, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return witness{}
	}
	return witness{cmd.Process.Pid, input}
}

// dismiss makes the witness exit.
func (w witness) dismiss() {
	if w.pid != 0 {
		w.input.Close()
		_ = unix.Kill(w.pid, unix.SIGCONT)
	}
}

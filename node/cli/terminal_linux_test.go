//go:build integration

package cli

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// prompt starts an interactive shell on a new terminal.
func (s *site) prompt(t *testing.T) *process {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("the machine has no pseudo-terminals: %v", err)
	}
	t.Cleanup(func() { master.Close() })
	unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	tty := must(os.OpenFile(fmt.Sprint("/dev/pts/", must(unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN))), os.O_RDWR|unix.O_NOCTTY, 0))
	defer tty.Close()
	// A test in the background of a script would pass on an ignored SIGINT, unless it catches it.
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, os.Interrupt)
	defer signal.Stop(caught)
	p := &process{t: t, cmd: exec.Command("sh", "-i"), stdin: master}
	p.cmd.Dir, p.cmd.Env = s.dir, append([]string{"PS1=code $?> "}, s.env...)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = tty, tty, tty
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	go io.Copy(&p.out, master) // Stops when the shell and its children have exited.
	p.start().expect("code 0> ")
	return p
}

// The command can read the terminal, and Ctrl-Z, fg and Ctrl-C work, however oarlock was started.
func (s *site) testTerminal(t *testing.T) {
	os.WriteFile(s.dir+"/ask", []byte("#!/bin/sh\necho ready; while read x </dev/tty; do echo got $x; done"), 0o700)
	p := s.prompt(t)
	exchange := func(keys, want string) {
		t.Helper()
		p.send(keys)
		p.expect(want)
	}
	for _, line := range []string{
		"oarlock lock tty -- sh ask",
		"sh -c 'oarlock lock tty -- sh ask; exit 9'",
		"true | oarlock lock tty -- sh ask",
		"oarlock lock outer -- oarlock lock tty -- sh ask </dev/null",
	} {
		exchange(line+"\n", "ready")
		exchange("one\n", "got one")
		exchange("\x1a", `code \d+> `)
		exchange("fg\n", "ask")
		exchange("two\n", "got two")
		exchange("\x03", "code 130> ")
	}
	// The calling script has the terminal again after the command.
	exchange("sh -c 'oarlock lock tty -- sh ask; sh ask'\n", "ready")
	exchange("\x04", "ready")
	exchange("three\n", "got three")
	exchange("\x04", "code 0> ")
	// The first process ignores the signals that stop its child for using the terminal.
	for _, child := range []string{"sh ask", `sh -c "stty sane; sh ask"`} {
		exchange("sh -c 'oarlock lock tty -- timeout --foreground 100 "+child+"; exit 9'\n", "ready")
		exchange("line\n", "got line")
		exchange("\x04", "code 9> ")
	}
	// Ctrl-C reaches only the command, which hides it.
	exchange(`oarlock once --strict tty -- sh -c 'trap "exit 0" INT; sh ask'`+"\n", "ready")
	exchange("\x1a", `code \d+> `)
	exchange("fg\n", "ask")
	exchange("line\n", "got line")
	exchange("\x03", "code 130> ")
	// The exit code 130 is no interrupt.
	exchange(`sh -c 'oarlock lock tty -- sh -c "sh ask; exit 130"; exit 9'`+"\n", "ready")
	exchange("\x04", "code 9> ")
	// A command that can never get the terminal does not keep the lock.
	exchange("mkfifo gate; ( (read x <gate; oarlock lock tty -- sh ask; echo ended $?) & )\n", "code 0> ")
	exchange("echo >gate\n", "ended 143")
	// A command that does not use the terminal leaves it to the rest of the pipeline.
	exchange("oarlock lock tty -- sh -c 'echo; exec sleep 100' | (read x; exec sh ask)\n", "ready")
	exchange("four\n", "got four")
	exchange("\x1a", `code \d+> `)
	exchange("fg\n", "ask")
	exchange("five\n", "got five")
	exchange("\x03", "code 130> ")
}

// Command oarlock operates a cluster through its admin API, runs a node, runs commands under locks,
// and works on backups and data directories. See docs/cli.md.
package main

import (
	"os"
	"syscall"
	"time"
	_ "time/tzdata" // for cron explain --zone on a system without zone files

	"github.com/oarlock/oarlock/node/cli"
)

func main() {
	code := cli.ExitCode(cli.New(nil).Execute())
	if code == 128+int(syscall.SIGINT) {
		dieOfInterrupt()
	}
	os.Exit(code)
}

// dieOfInterrupt ends a process that has a terminal with SIGINT. After Ctrl-C, bash continues a
// script or a loop unless its child died of that signal.
func dieOfInterrupt() {
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return
	}
	tty.Close()
	if self, err := os.FindProcess(os.Getpid()); err == nil && self.Signal(os.Interrupt) == nil {
		time.Sleep(100 * time.Millisecond) // The signal may arrive in another thread.
	}
}

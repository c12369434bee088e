// Command chaos is the fault lab. It runs a cluster of real processes under load, injects seeded
// random faults, and checks the recorded history against oarlock's guarantees.
//
//	go run ./bench/chaos -time 60s
//
// The exit status is 0 if every check passed, 1 after a violation, 2 if the lab could not run, and
// 130 if it was interrupted before it found a violation. docs/internals/checks.md is the manual.
//
// A lab with a small -snapshot-entries needs a core of its own, because its nodes keep only a fifth of
// those entries after a snapshot. If a transfer takes longer than the entries last, the replica gets
// one snapshot after another, and the check for recovery fails.
//
// The lasting faults that delay or drop packets relay them between two tun devices, which needs access
// to /dev/net/tun.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/oarlock/oarlock/bench/chaos/internal/procs"
	"github.com/oarlock/oarlock/bench/chaos/internal/worker"
)

// Exit statuses.
const (
	exitPassed      = 0
	exitViolation   = 1
	exitBroken      = 2
	exitInterrupted = 130
)

func main() {
	if os.Getenv(worker.Variable) != "" {
		worker.Main()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	status := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}

// run runs the command and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parseOptions(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return exitPassed
	}
	status := exitBroken
	if err == nil {
		if status, ok := runAsRoot(ctx, o, args, stdout, stderr); ok {
			return status
		}
		status, err = runLab(ctx, o, stdout)
	}
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "chaos:", err)
	}
	return status
}

// runAsRoot runs the command again in a user namespace, if it needs that to create namespaces. ok
// is false if there is no need or the system does not allow it.
func runAsRoot(ctx context.Context, o options, args []string, stdout, stderr io.Writer) (status int, ok bool) {
	self, err := os.Executable()
	if err != nil || os.Geteuid() == 0 || o.network == loopback {
		return 0, false
	}
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if procs.AsRoot(cmd) != nil || cmd.Start() != nil {
		return 0, false
	}
	_ = cmd.Wait() // ProcessState has the result
	status = cmd.ProcessState.ExitCode()
	if status < 0 {
		status = exitBroken
	}
	return status, true
}

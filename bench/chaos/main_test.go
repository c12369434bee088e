//go:build integration

package main

import (
	"bufio"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// asCommand makes the test binary act as the command, and as its workers.
const asCommand = "OARLOCK_CHAOS_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		main()
	}
	if os.Getenv("GOGC") == "" { // A virtual cluster allocates much and retains little.
		debug.SetGCPercent(400)
		debug.SetMemoryLimit(3 << 30)
	}
	os.Exit(m.Run())
}

// Bad flags end the command with status 2 and a message that names the cause.
func TestRun_BadFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-nodes 2":                            "-nodes is 2",
		"-release 0.9":                        "give one of 0.12.0",
		"-busy -1":                            "-busy is -1",
		"-time 0s":                            "-time is 0s",
		"-load NaN":                           "-load is NaN",
		"-network wifi":                       `-network is "wifi"`,
		"-lasting flu":                        `"flu" is not available: give one of dead`,
		"-lasting dead -faults kill":          "-lasting cannot be combined",
		"-lasting dead -severity 3":           "-severity is 3",
		"60s":                                 `unexpected argument "60s"`,
		"-network loopback -faults partition": `"partition" is not available`,
	} {
		if !strings.Contains(args, "-network") {
			args = "-network loopback " + args
		}
		var stderr strings.Builder
		if status := run(t.Context(), strings.Fields(args), io.Discard, &stderr); status != exitBroken || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: got status %d and %q, want %d and %q", args, status, &stderr, exitBroken, want)
		}
	}
}

// A violation gives a non-zero status, and appears in the output and in the timeline.
func TestReport_Violation(t *testing.T) {
	dir := t.TempDir()
	var out strings.Builder
	h := history.Events{hold(1, 5, 1), hold(4, 6, 2)}
	if status, err := report(log.New(&out, "", 0), h, nil, "title", dir); status != exitViolation || err != nil {
		t.Errorf("got status %d and %v, want %d", status, err, exitViolation)
	}
	page, _ := os.ReadFile(filepath.Join(dir, timelineFile))
	for _, text := range []string{out.String(), string(page)} {
		if !strings.Contains(text, "with token 2 overlaps") {
			t.Errorf("the overlap is missing from:\n%s", text)
		}
	}
	if lines, _ := os.ReadFile(filepath.Join(dir, historyFile)); strings.Count(string(lines), "\n") != len(h) {
		t.Errorf("got history %q, want %d lines", lines, len(h))
	}
}

// The lab survives one fault on loopback, beside the release. Ctrl-C during the next fault still
// gives a verdict, and leaves no data behind.
func TestMixed_InterruptedLab(t *testing.T) {
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1 to run released binaries")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	temp, out := t.TempDir(), t.TempDir()
	cmd := exec.CommandContext(t.Context(), self, "-time=10m", "-seed=1", "-nodes=3", "-network=loopback", "-faults=pause", "-release=0.12.0", "-out", out)
	cmd.Env, cmd.Stderr = append(os.Environ(), asCommand+"=1", "TMPDIR="+temp), t.Output()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	printed := ""
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		printed += lines.Text() + "\n"
		if strings.Contains(lines.Text(), "pause: ") && strings.Count(printed, "pause: ") == 2 {
			cmd.Process.Signal(os.Interrupt)
		}
	}
	cmd.Wait()
	if cmd.ProcessState.ExitCode() != exitInterrupted {
		t.Errorf("got %v, want status %d", cmd.ProcessState, exitInterrupted)
	}
	for _, want := range []string{"leaves out these faults: partition", "ok    linearizability", timelineFile} {
		if !strings.Contains(printed, want) {
			t.Errorf("%q is missing from:\n%s", want, printed)
		}
	}
	if logged, _ := os.ReadFile(filepath.Join(out, "node-1.log")); !strings.Contains(string(logged), "starting release-0.12.0") {
		t.Errorf("node 1 did not run the release:\n%s", logged)
	}
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		t.Errorf("got %v in the temporary directory, want nothing", left)
	}
}

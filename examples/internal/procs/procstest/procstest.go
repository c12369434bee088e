//go:build unix

// Package procstest runs an example as a user would, and checks that it leaves no processes or
// files behind.
package procstest

import (
	"bufio"
	"context"
	"flag"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Patience bounds every wait of the examples' tests. It is long: the machine may be busy with other tests.
const Patience = 3 * time.Minute

// Main is the TestMain of the examples folder. The tests mostly wait for processes, so Main runs
// three per core in parallel unless the command line sets -test.parallel.
func Main(m *testing.M) {
	_ = flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))) // a number is always valid
	m.Run()
}

// building allows one build at a time, so that builds do not starve the examples that already run.
var building sync.Mutex

// Build builds an example, with the race detector if the test has it, and returns the binary's path.
// Unlike "go build", "go run" caches the linked program.
func Build(t *testing.T, example string) string {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	binary, args := filepath.Join(t.TempDir(), example), []string{"run", "-exec=cp"}
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		args = append(args, "-race")
	}
	if out, err := exec.Command("go", append(args, "./"+example, binary)...).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", example, err, out)
	}
	if err := visitModule(); err != nil {
		t.Fatal(err)
	}
	return binary
}

// visitModule walks the module, because "go test" caches a result until a file that the test
// accessed changes.
var visitModule = sync.OnceValue(func() error {
	return fs.WalkDir(os.DirFS(".."), ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && path != "." && strings.HasPrefix(e.Name(), ".") {
			return fs.SkipDir
		}
		return err
	})
})

// A Story is a running example with its own temporary directory.
type Story struct {
	Cmd    *exec.Cmd
	Stdout io.Reader

	tmp  string
	left *os.File // a pipe that all the example's processes inherit; EOF means that all have exited
}

// Start starts an example with a -limit and the given arguments.
func Start(t *testing.T, example string, limit time.Duration, args ...string) *Story {
	t.Helper()
	binary := Build(t, example)
	left, inherited, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { left.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), limit+time.Minute)
	t.Cleanup(cancel)
	s := &Story{Cmd: exec.CommandContext(ctx, binary, append([]string{"-limit", limit.String()}, args...)...), tmp: t.TempDir(), left: left}
	s.Cmd.Env = append(os.Environ(), "TMPDIR="+s.tmp)
	s.Cmd.ExtraFiles = []*os.File{inherited}
	s.Cmd.Stderr = os.Stderr
	s.Stdout, err = s.Cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	err = s.Cmd.Start()
	inherited.Close()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Output returns everything that the example prints, and checks its exit status.
func (s *Story) Output(t *testing.T, status int) string {
	t.Helper()
	out, err := io.ReadAll(s.Stdout)
	if err != nil {
		t.Fatal(err)
	}
	err = s.Cmd.Wait()
	if got := s.Cmd.ProcessState.ExitCode(); got != status {
		t.Fatalf("exit status: got %d (%v), want %d\n%s", got, err, status, out)
	}
	return string(out)
}

// SignalAt sends the example a signal when it prints a line that contains text. It returns the exit
// status, or -1 if a signal ended the example.
func (s *Story) SignalAt(t *testing.T, text string, sig os.Signal) int {
	t.Helper()
	sent := false
	for lines := bufio.NewScanner(s.Stdout); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			sent = true
			if err := s.Cmd.Process.Signal(sig); err != nil {
				t.Error(err)
			}
		}
	}
	if !sent {
		t.Errorf("the story does not say %q", text)
	}
	_ = s.Cmd.Wait() // the error only repeats the exit status
	return s.Cmd.ProcessState.ExitCode()
}

// WantGone waits until all of the example's processes have exited.
func (s *Story) WantGone(t *testing.T) {
	t.Helper()
	if err := s.left.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(s.left); err != nil {
		t.Errorf("a process is left: %v", err)
	}
}

// WantNothing waits until all of the example's processes have exited, and checks that no files
// remain.
func (s *Story) WantNothing(t *testing.T) {
	t.Helper()
	s.WantGone(t)
	if left, err := os.ReadDir(s.tmp); err != nil || len(left) != 0 {
		t.Errorf("left in the directory for temporary files: %v, %v", left, err)
	}
}

// Kills returns how many times a test should kill a process: OARLOCK_KILLS, or 1 if that is unset.
func Kills(t *testing.T) int {
	t.Helper()
	s := os.Getenv("OARLOCK_KILLS")
	if s == "" {
		return 1
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 {
		t.Fatalf("OARLOCK_KILLS is %q, want a number above zero", s)
	}
	return n
}

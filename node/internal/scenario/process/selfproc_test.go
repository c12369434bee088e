//go:build unix

package process_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Environment variables that make this test binary play a role instead of running tests. The value
// is the address to join or the node's name.
const (
	holderJoin = "OARLOCK_TEST_HOLDER"
	keeperName = "OARLOCK_TEST_KEEPER"
	workerName = "OARLOCK_TEST_WORKER"
)

func TestMain(m *testing.M) {
	for name, be := range map[string]func(context.Context, string) error{holderJoin: beHolder, keeperName: beKeeper, workerName: beWorker} {
		if value := os.Getenv(name); value != "" {
			ctx, cancel := context.WithCancel(context.Background())
			go func() { // stops when the parent is gone or has closed it
				_, _ = io.Copy(io.Discard, os.Stdin)
				cancel()
			}()
			if err := be(ctx, value); err != nil {
				fmt.Fprintln(os.Stderr, name, value, err)
				os.Exit(1)
			}
			return
		}
	}
	harness.Main(m)
}

// A selfProc is one child process that runs this test binary.
type selfProc struct {
	cmd   *exec.Cmd
	stdin io.Closer
	heard chan struct{} // closed when all that it said was heard
}

// startSelf starts this binary in the role that the environment selects, and passes each line of
// its output to hear.
func startSelf(t *testing.T, hear func(line string), environment ...string) *selfProc {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := &selfProc{cmd: exec.Command(self), heard: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), environment...)
	p.cmd.Stderr = os.Stderr
	stdin, err1 := p.cmd.StdinPipe()
	stdout, err2 := p.cmd.StdoutPipe()
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	p.stdin = stdin
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // stops when the process has ended
		defer close(p.heard)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			hear(lines.Text())
		}
	}()
	return p
}

func (p *selfProc) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// end makes the process exit, even if a signal has stopped it, and waits for it.
func (p *selfProc) end() error {
	_ = p.cmd.Process.Signal(syscall.SIGCONT)
	p.stdin.Close()
	<-p.heard
	return p.cmd.Wait()
}

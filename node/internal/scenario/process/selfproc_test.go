//go:build integration && unix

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

	"github.com/oarlock/oarlock/node/internal/compat/testproc"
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
type selfProc struct{ *testproc.Process }

// startSelf starts this binary in the role that the environment selects, and passes each line of
// its output to hear.
func startSelf(t *testing.T, hear func(line string), environment ...string) *selfProc {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = append(os.Environ(), environment...), os.Stderr
	p, err := testproc.Start(cmd, func(stdout io.Reader) {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			hear(lines.Text())
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return &selfProc{p}
}

func (p *selfProc) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := p.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// end makes the process exit, even if a signal has stopped it, and waits for it.
func (p *selfProc) end() error {
	_ = p.Signal(syscall.SIGCONT)
	return p.Stop()
}

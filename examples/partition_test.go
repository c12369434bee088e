//go:build unix

package examples

import (
	"os"
	"regexp"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// startPartition starts the example with leases that are long enough not to expire on a busy
// machine, which would make requests fail.
func startPartition(t *testing.T) *procstest.Story {
	t.Helper()
	return procstest.Start(t, "partition", procstest.Patience, "-clients", "3", "-election", "5s")
}

// No request fails during a rolling restart while every process receives requests. Then a process
// is killed. No two processes ever handle a customer at once.
func TestProcess_Partition(t *testing.T) {
	t.Parallel()
	x := startPartition(t)
	out := x.Output(t, 0)
	for _, want := range []string{
		`under load:\n(  app-\d has handed over its customers and left after \S+\n  app-\d runs .*\n){3}  [1-9]\d* requests meanwhile, 0 failed; `,
		`kill -9 \d+: app-2 is gone, .*\n  app-2 runs .*\n  [1-9]\d* requests meanwhile, \d failed; `,
		`[1-9]\d+ bookings, customers with up to [2-9] owners one after the other: never two at once, and no booking is lost\.\n$`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the story does not say %s:\n%s", want, out)
		}
	}
	x.WantNothing(t)
}

// An interrupt ends all processes and leaves no files.
func TestProcess_Partition_Interrupted(t *testing.T) {
	t.Parallel()
	x := startPartition(t)
	if got := x.SignalAt(t, "app-1 has handed over", os.Interrupt); got != procs.Failed {
		t.Errorf("exit status: got %d, want %d", got, procs.Failed)
	}
	x.WantNothing(t)
}

//go:build integration && unix

package examples

import (
	"os"
	"regexp"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// Without the fencing check the late write wins, and the audit names the customer whose charge was
// delayed.
func TestProcess_Quickstart_Unfenced(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "quickstart", procstest.Patience, "-unfenced")
	out := x.Output(t, 1)
	held := regexp.MustCompile(`about to charge (customer-\d+)`).FindStringSubmatch(out)
	if held == nil {
		t.Fatalf("the story names no held customer:\n%s", out)
	}
	want := regexp.MustCompile(held[1] + `: the charge by app-\d under token …\d+ was overwritten by app-\d under the older token …\d+\n`)
	if !want.MatchString(out) {
		t.Errorf("the audit does not say %q:\n%s", want, out)
	}
	x.WantNothing(t)
}

// No process remains, however the example ends while a process is paused. An interrupt also leaves
// no files.
func TestProcess_Quickstart_Stopped(t *testing.T) {
	t.Parallel()
	for sig, status := range map[os.Signal]int{os.Interrupt: procs.Failed, os.Kill: -1} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			x := procstest.Start(t, "quickstart", procstest.Patience)
			if got := x.SignalAt(t, "kill -STOP", sig); got != status {
				t.Errorf("exit status: got %d, want %d", got, status)
			}
			x.WantGone(t)
			if sig == os.Interrupt {
				x.WantNothing(t)
			}
		})
	}
}

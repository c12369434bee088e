//go:build unix

package examples

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

func startNightly(t *testing.T, blows int) *procstest.Story {
	t.Helper()
	return procstest.Start(t, "nightly", procstest.Patience+time.Duration(blows)*20*time.Second, "-blows", strconv.Itoa(blows))
}

// A job runs every second while the process that runs it is repeatedly killed or paused. Each date
// has exactly one completed run, the gaps are bounded, a late run is rejected, and the schedule
// never stalls permanently.
//
// See https://github.com/dkron-io/dkron/issues/998.
func TestProcess_Nightly(t *testing.T) {
	t.Parallel()
	n := 2 * procstest.Kills(t)
	x := startNightly(t, n)
	out := x.Output(t, 0)
	want := regexp.MustCompile(fmt.Sprintf(`\n%d dates, \d+ runs begun, %[1]d completed: each date was billed exactly once\. .*\n$`, 6+7*n))
	if !want.MatchString(out) || strings.Count(out, "kill -9") != n/2 || strings.Count(out, "kill -STOP") != n/2 {
		t.Errorf("want %d blows and at the end %v:\n%s", n, want, out)
	}
	if strings.Count(out, "wakes up") != n/2 {
		t.Errorf("the story does not say what became of those that were stopped:\n%s", out)
	}
	x.WantNothing(t)
}

// An interrupt ends all processes, including a paused process, and leaves no files.
func TestProcess_Nightly_Interrupted(t *testing.T) {
	t.Parallel()
	x := startNightly(t, 2)
	if x.SignalAt(t, "kill -STOP", os.Interrupt) == 0 {
		t.Error("exit status: got 0, want another")
	}
	x.WantNothing(t)
}

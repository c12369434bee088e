//go:build unix

package examples

import (
	"regexp"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// No call fails during a rolling restart. After a kill the instance is delisted, and only calls that
// it had received can fail, at most one for each caller and idle connection.
func TestProcess_Discovery(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "discovery", procstest.Patience, "-callers", "2", "-election", "2s")
	out := x.Output(t, 0)
	for _, want := range []string{
		`under load:\n(  orders-\d was delisted .*\n  orders-\d gets calls .*\n){3}  [1-9]\d* calls, 0 failed\n`,
		`kill -9 orders-2:\n  orders-2 was delisted .*\n  [1-9]\d* calls meanwhile, \d failed\n$`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the output does not match %s:\n%s", want, out)
		}
	}
	x.WantNothing(t)
}

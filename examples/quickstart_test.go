//go:build unix

package examples

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// Through a kill, a late write and a lost majority each customer is billed exactly once, and a late
// write is refused.
func TestProcess_Quickstart(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "quickstart", procstest.Patience)
	out := x.Output(t, 0)
	for _, want := range []string{"kill -9", "higher token", "REFUSED the late charge of customer-", "ErrNoQuorum"} {
		if !strings.Contains(out, want) {
			t.Errorf("the story does not say %q:\n%s", want, out)
		}
	}
	const last = "300 customers, 300 charges: each customer was billed exactly once.\n"
	if !strings.HasSuffix(out, last) {
		t.Errorf("the story does not end with %q:\n%s", last, out)
	}
	if strings.Contains(out, "\033") {
		t.Error("the story draws on a pipe")
	}
	x.WantNothing(t)
}

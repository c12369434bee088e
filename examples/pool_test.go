//go:build unix

package examples

import (
	"os"
	"regexp"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// The pool is balanced on 3, 12 and again 3 workers, and no tenant loses its place.
func TestMixed_Pool(t *testing.T) {
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1 to run twelve processes")
	}
	t.Parallel()
	x := procstest.Start(t, "pool", procstest.Patience, "-election", "3s")
	const three = `3 workers, balanced after .*\n(  worker.*\n){3}`
	want := three + `12 workers, balanced after .*\n(  worker.*\n){12}` + three + `[1-9]\d{2,} times a tenant was handed over, .* None was`
	if out := x.Output(t, 0); !regexp.MustCompile(want).MatchString(out) {
		t.Errorf("the story does not say %s:\n%s", want, out)
	}
	x.WantNothing(t)
}

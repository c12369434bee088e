//go:build unix

package examples

import (
	"os"
	"regexp"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// All processes see every change, and no concurrent change is lost. A value that Validate rejects
// is not written, and a value that bypasses Validate leaves each process at its last good value.
// Killing or restarting the shard's owner loses nothing.
func TestProcess_Config(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "config", procstest.Patience)
	out := x.Output(t, 0)
	for _, want := range []string{
		`app-1 sets the flags: new checkout for 10 %, no banner\n  seen by app-1 after \S+, app-2 after \S+, app-3 after \S+\n`,
		`Nobody's change is lost: new checkout for 30 %, banner "Sale"\n`,
		`CompareAndSwap at revision 1\.\n  Refused, nothing written: .*conflict: it is at revision 4\n`,
		`app-2 sets 150 %.*\n  Refused, nothing written: .*bad value: new checkout for 150 %`,
		`Each stays at its last good flags, new checkout for 30 %, banner "Sale", and says why:\n(    app-\d: bad value: new checkout for 900 %.*\n){3}`,
		`kill -9 \d+: app-\d, which owned .*\n  seen by app-\d after \S+, app-\d after \S+\napp-\d is started again`,
		`serves, and has the present flags from the first moment: new checkout for 35 %, banner "Sale ends today"\n`,
		`The record's history:\n(  revision \d  .*\n){8}8 changes: each process saw every one .*\nafter \S+ when the owner was killed\.\n$`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the story does not say %s:\n%s", want, out)
		}
	}
	x.WantNothing(t)
}

// An interrupt ends all processes and leaves no files.
func TestProcess_Config_Interrupted(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "config", procstest.Patience)
	if got := x.SignalAt(t, "app-2 runs", os.Interrupt); got != procs.Failed {
		t.Errorf("exit status: got %d, want %d", got, procs.Failed)
	}
	x.WantNothing(t)
}

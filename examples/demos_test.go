//go:build integration && unix

package examples

import (
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// Each demo runs to its end, shows what its README promises, and leaves nothing behind. The long
// election timeouts keep leases from expiring on a busy machine. The fault lab checks the guarantees.
func TestProcess_Demos(t *testing.T) {
	t.Parallel()
	// The demos take longest, so they start at once. With t.Parallel they would queue behind all other tests.
	var demos sync.WaitGroup
	defer demos.Wait()
	for example, c := range map[string]struct{ flags, want string }{
		"config":    {"", `400 .*NewCheckout is 150.*kill -9.*200 new checkout: true, banner: "Sale"`},
		"discovery": {"-callers 2 -election 2s", `(kill -TERM.*answered=[1-9]\d* instances=3.*){3}kill -9.*instances=2.*"node":"orders-3"`},
		"metering":  {"", `429 .*kill -9.*invoice customer=acme total=600.*200 {"Used":600,"Billed":0}`},
		"nightly":   {"-blows 2", `billed failing=0.*kill -9.*billed failing=0.*kill -STOP.*billed failing=0.*kill -CONT.*billed failing=0`},
		"partition": {"-clients 3 -election 5s", `(kill -TERM.*){3}\n[1-9]\d* requests, 0 failed\nkill -9.*"Balance":40,`},
		"pool":      {"-workers 4 -election 3s", `hot=true.*worker-04: share [^\n]*partitions=[1-9].*kill -TERM worker-04.*workers=3`},
	} {
		test := func(t *testing.T) {
			x := procstest.Start(t, example, procstest.Patience, strings.Fields(c.flags)...)
			out := x.Output(t, 0)
			t.Log(out)
			if !regexp.MustCompile("(?s)" + c.want).MatchString(out) {
				t.Errorf("the output does not match %s", c.want)
			}
			x.WantNothing(t)
		}
		demos.Go(func() { t.Run(example, test) }) // stops with the demo
	}
}

// An interrupt ends all processes of a demo, including a paused process, and leaves no files.
func TestProcess_Demos_Interrupted(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "nightly", procstest.Patience, "-blows", "3")
	if got := x.SignalAt(t, "kill -STOP", os.Interrupt); got != procs.Failed {
		t.Errorf("exit status: got %d, want %d", got, procs.Failed)
	}
	x.WantNothing(t)
}

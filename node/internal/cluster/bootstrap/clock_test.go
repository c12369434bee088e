package bootstrap

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A node accepts a base of 19 digits only with TokensFromClock, and then accepts no other base. The
// setting may have changed since the proposer read the node's clock.
func TestBootstrapper_AcceptsBase(t *testing.T) {
	date := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		base         uint64
		needsSetting bool
	}{
		"None":           {0, false},
		"Microseconds":   {uint64(date.UnixMicro()), false},
		"NineteenDigits": {base.OnClock(date), true},
	} {
		plan := &wire.Plan{}
		if c.base > 0 {
			plan.Restored = &wire.Restored{Time: date.UnixNano(), Base: c.base, JobsResumed: true}
		}
		for _, setting := range []bool{false, true} {
			b := &Bootstrapper{rt: &base.Runtime{Config: base.Config{TokensFromClock: setting}}}
			if got, want := b.acceptsBase(plan), setting == c.needsSetting; got != want {
				t.Errorf("%s with TokensFromClock = %v: got acceptance %v, want %v", name, setting, got, want)
			}
		}
	}
}

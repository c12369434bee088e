package planner

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/timing"
	"github.com/oarlock/oarlock/node/internal/env"
)

// If every node lags in some shard, the owners of those shards stay ready.
func TestLagMonitor_MutualLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := &base.Runtime{Clock: env.NewVirtual(time.Now()), Config: base.Config{ElectionTimeout: time.Second}}
		rt.SetConditions(timing.Conditions{})
		m := NewLagMonitor(rt, nil)
		if _, err := m.Answer(t.Context(), "owner", nil); err != nil {
			t.Fatal(err)
		}
		if m.Check() == nil {
			t.Error("the node is ready after a notice")
		}
		m.followersLag.Store(true)
		if err := m.Check(); err != nil {
			t.Errorf("while its own followers lag: got %v, want nil", err)
		}
	})
}

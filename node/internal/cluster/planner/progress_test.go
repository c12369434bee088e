package planner

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A node whose new replica did not catch up in time is avoided for a while. The next attempt gets
// twice the timeout, so that large replicas succeed eventually. Much later the timeout is reset.
func TestPlanner_TrackProgress_CatchUpTimeout(t *testing.T) {
	clock := env.NewVirtual(time.Now())
	clock.Freeze()
	p := New(base.NewRuntime(base.Config{ReplaceAfter: 5 * time.Minute}, &env.Env{Clock: clock}, hclog.NewNullLogger(), nil), nil, nil, nil, nil, nil)
	for _, c := range []struct {
		generation uint64
		busy       bool
		nodes      []string
		minutes    int // for which it is looked at, once a minute
		slow       []string
	}{
		{7, false, []string{"a", "b", "c"}, 0, nil},
		{8, true, []string{"a", "b", "d"}, 4, nil},
		{8, true, []string{"a", "b", "d"}, 0, []string{"d"}}, // the fifth minute
		{9, false, []string{"a", "b", "c"}, 58, []string{"d"}},
		{9, false, []string{"a", "b", "c"}, 0, nil}, // an hour later
		{10, true, []string{"a", "b", "d"}, 6, nil},
		{11, false, []string{"a", "b", "d"}, 60, nil},
		{12, true, []string{"a", "c", "d"}, 5, []string{"d"}},
	} {
		var shard place.Shard
		for range c.minutes + 1 {
			clock.Step(time.Minute)
			shard = place.Shard{Busy: c.busy, Nodes: c.nodes}
			p.trackProgress(0, c.generation, &wire.Identity{Behind: "d"}, &shard)
		}
		if !slices.Equal(shard.Slow, c.slow) {
			t.Errorf("layout %d: slow nodes: got %v, want %v", c.generation, shard.Slow, c.slow)
		}
	}
}

// The catch-up timeout doubles after each slow attempt, even if the former layout returned in
// between.
func TestLayoutProgress_Reset(t *testing.T) {
	x := &layoutProgress{generation: 7, catchUpTimeout: 5 * time.Minute}
	for i, want := range []time.Duration{10, 10, 20, 20, 40, 40, 80, 80, 160} { // minutes
		x.slow = i%2 == 0 // every second layout is the former one
		x.reset(x.generation+1, time.Duration(i)*time.Hour)
		if x.catchUpTimeout != want*time.Minute || x.slow || x.since != time.Duration(i)*time.Hour {
			t.Errorf("layout %d: got %+v, want a patience of %v", i, x, want*time.Minute)
		}
	}
	for range 20 {
		x.slow = true
		x.reset(x.generation+1, x.since)
	}
	if x.catchUpTimeout != maxCatchUpTimeout {
		t.Errorf("after many attempts: got a patience of %v, want %v", x.catchUpTimeout, maxCatchUpTimeout)
	}
}

package shard

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
)

// readClock counts the strict readings.
type readClock struct {
	*env.Virtual
	readings int
}

func (c *readClock) Now() time.Duration {
	c.readings++
	return c.Virtual.Now()
}

// An owner reads its clock once for all timers that an entry starts, and not at all if the entry
// starts none.
func TestOwnership_Observe_Readings(t *testing.T) {
	clock := &readClock{Virtual: env.NewVirtual(time.Now())}
	clock.Freeze()
	rt := base.NewRuntime(base.Config{}, &env.Env{Clock: clock}, hclog.NewNullLogger(), nil)
	s := &shared{rt: rt, store: disk.New(rt, nil), shards: 1, duties: func(*Ownership) []Duty { return nil }}
	o := newOwnership(newReplica(&Local{shared: s, Shard: &topology.Shard{}}, 1), 1, 1, time.Second)
	defer o.cancel()
	for seq := range uint64(3) {
		clock.Step(time.Second)
		clock.readings = 0
		o.observe(nil, []fsm.Event{
			{Kind: fsm.Granted, Session: 7, Seq: seq},
			{Kind: fsm.Granted, Session: 8, Seq: seq},
			{Kind: fsm.HoldStarted, Token: fsm.Token(seq), Length: time.Minute},
			{Kind: fsm.Changed, Name: []byte("k"), Revision: fsm.Revision(seq + 1), TTL: time.Minute},
		})
		if clock.readings != 1 {
			t.Errorf("entry %d: got %d readings, want 1", seq, clock.readings)
		}
		want := clock.Virtual.Now()
		for what, got := range map[string]time.Duration{
			"first grant":  o.Waiters.GrantedAt(7, seq),
			"second grant": o.Waiters.GrantedAt(8, seq),
			"hold":         o.Timers.HoldStart(fsm.Token(seq)),
			"record":       o.Timers.TTLStart("k"),
		} {
			if got != want {
				t.Errorf("entry %d, %s: timed from %v, want %v", seq, what, got, want)
			}
		}
	}
	clock.readings = 0
	o.observe(nil, []fsm.Event{{Kind: fsm.Freed, Session: 7}, {Kind: fsm.Changed, Name: []byte("k")}})
	if clock.readings != 0 {
		t.Errorf("what ends: got %d readings, want none", clock.readings)
	}
}

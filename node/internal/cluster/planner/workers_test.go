package planner

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
)

// A worker stays a worker through a restart of any length, and becomes idle only while it runs.
func TestWorkerHistory_MarkIdle(t *testing.T) {
	var running, idle, left membership.Member
	running.Runs, running.State, idle.State, left.State = true, membership.Alive, membership.Alive, membership.Left
	restarted := idle
	restarted.Incarnation = 2
	history := workerHistory{}
	for _, step := range []struct {
		at   time.Duration
		a, b membership.Member
		want [2]bool
	}{
		{0, left, idle, [2]bool{}}, // The cluster does not use Own.
		{time.Second, idle, running, [2]bool{true, false}},
		{2 * time.Second, running, running, [2]bool{}},
		{time.Minute, left, running, [2]bool{}},
		{time.Minute + workerGrace, idle, running, [2]bool{}},
		{2 * time.Minute, idle, running, [2]bool{true, false}},
		{3 * time.Minute, running, left, [2]bool{false, true}}, // No shard prefers b.
		{3*time.Minute + time.Second, idle, idle, [2]bool{false, true}},
		{time.Hour, restarted, running, [2]bool{}},
	} {
		in := place.Input{Nodes: []place.Node{{ID: "a"}, {ID: "b"}}, Shards: []place.Shard{{Nodes: []string{"b"}}, {Nodes: []string{"a", "b"}}}}
		members := map[string]membership.Member{"a": step.a, "b": step.b}
		history.markIdle(in, func(id string) (membership.Member, bool) { return members[id], true }, func(string) time.Duration { return 0 }, step.at)
		if got := [2]bool{in.Nodes[0].Idle, in.Nodes[1].Idle}; got != step.want {
			t.Errorf("at %v: got idle = %v, want %v", step.at, got, step.want)
		}
	}
}

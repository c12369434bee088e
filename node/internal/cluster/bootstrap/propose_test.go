package bootstrap

import (
	"testing"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// Every new plan is valid: replica sets have an odd size, use different nodes and are spread
// evenly.
func TestNewPlan(t *testing.T) {
	for _, c := range []struct{ founders, replicas, shards, copies int }{{1, 3, 16, 1}, {2, 1, 4, 1}, {3, 3, 16, 3}, {4, 3, 16, 3}, {4, 5, 8, 3}, {5, 5, 512, 5}, {7, 3, 16, 3}} {
		var nodes []string
		for range c.founders {
			nodes = append(nodes, uuid.NewString())
		}
		p := newPlan(base.Config{BootstrapReplicas: c.replicas, BootstrapShards: c.shards}, 1, nodes)
		if err := datadir.CheckPlan(p); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
		first := map[string]int{}
		for _, set := range p.GetSets() {
			if got := len(set.GetReplicas()); got != c.copies {
				t.Errorf("%+v: got %d replicas, want %d", c, got, c.copies)
			}
			first[set.GetReplicas()[0].GetNode()]++
		}
		lo, hi := len(p.GetSets())/c.founders, (len(p.GetSets())+c.founders-1)/c.founders
		for _, id := range nodes {
			if first[id] < lo || first[id] > hi {
				t.Errorf("%+v: a node is first in %d sets, want %d to %d", c, first[id], lo, hi)
			}
		}
	}
}

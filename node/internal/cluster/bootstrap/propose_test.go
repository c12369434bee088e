package bootstrap

import (
	"fmt"
	"testing"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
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

// A new plan spreads each owner's shards over its successors, and the planner reorders none of them.
func TestNewPlan_Successors(t *testing.T) {
	for _, replicas := range []int{3, 5} {
		for founders := replicas; founders <= 8; founders++ {
			for shards := 1; shards <= 40; shards++ {
				in := place.Input{Replicas: replicas, Moves: shards}
				var ids []string
				for i := range founders {
					ids = append(ids, fmt.Sprint(i))
					in.Nodes = append(in.Nodes, place.Node{ID: ids[i], New: true}) // New nodes get no more replicas.
				}
				for _, set := range newPlan(base.Config{BootstrapReplicas: replicas, BootstrapShards: shards}, 1, ids).GetSets() {
					var shard place.Shard
					for _, r := range set.GetReplicas() {
						shard.Nodes = append(shard.Nodes, r.GetNode())
					}
					in.Shards = append(in.Shards, shard)
				}
				if moves := place.Next(in); len(moves) > 0 {
					t.Errorf("%d replicas, %d nodes, %d shards: got %v, want no move", replicas, founders, shards, moves)
				}
			}
		}
	}
}

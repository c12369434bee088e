//go:build integration

package sweep_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/sweep"
)

// All partitions of a node advance together. A partition that waited for the others to finish would get its keys at a
// different time in each round, and would give the rule for failing work no evidence.
func TestLoop_PartsAdvanceTogether(t *testing.T) {
	const partitions = 64
	s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 1, partitions: partitions, customers: 200 * partitions, work: 200 * time.Millisecond}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		time.Sleep(20 * time.Second)
		begun := map[int]bool{}
		f.locked(func() {
			for key := range f.served {
				begun[node.ShardOf(key, partitions)] = true
			}
		})
		if len(begun) != partitions {
			t.Errorf("got calls in %d partitions, want %d", len(begun), partitions)
		}
	})
}

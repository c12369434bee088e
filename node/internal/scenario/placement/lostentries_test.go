//go:build integration

package placement_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Entries that were lost on their way to a follower do not delay the writes that later need that follower.
func TestCatchUp_AfterLostEntries(t *testing.T) {
	for name, cut := range map[string]func(f *fleet, i, k int){"Dropped": (*fleet).Drop, "Rejected": (*fleet).Reject} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, shards: 1}, func(t *testing.T, f *fleet) {
				owner := f.AwaitOwner(1)
				f.PinOwner(1, owner)
				followers := harness.Others(f.Cluster, owner)
				away, other := followers[0], followers[1]
				s := f.Node(owner).ShardAt(1)
				cut(f, away, owner)
				cut(f, away, other)
				for i := range 1250 {
					harness.MustPut(t, s, fmt.Sprint(i), string(make([]byte, 4000)))
					time.Sleep(4 * time.Millisecond) // The leader must have time to find the connection broken.
				}
				f.Heal()
				f.Delay(away, owner, 5*time.Millisecond, 0)
				f.Kill(other)
				took, _, _ := f.cost(func() {
					_, err := s.Put(harness.Within(t, time.Minute), "k", nil, nil)
					harness.WantErr(t, "put", err, nil)
				})
				if took > 2*time.Second {
					t.Errorf("the next write took %v, want at most 2 s", took)
				}
			})
		})
	}
}

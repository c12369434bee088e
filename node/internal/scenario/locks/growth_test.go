//go:build integration

package locks_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The cost of a notice does not depend on the number of locks that the holder's node has.
func TestShard_RequestRevoke_BesideManyLocks(t *testing.T) {
	const revoked = 100
	harness.WantGrowth(t, "KiB for 100 notices", revoked, 5000, 2, func(t *testing.T, held int) float64 {
		c := nodetest.New(t, 1, nil)
		c.AwaitSettled()
		s, locks := c.Node(0).ShardAt(1), make([]*node.Lock, held)
		harness.Concurrently(revoked, func(first int) {
			for k := first; k < held; k += revoked {
				l, err := s.Lock(t.Context(), fmt.Sprint(k), nil)
				if err != nil {
					t.Error(err)
				}
				locks[k] = l
			}
		})
		time.Sleep(time.Second)
		return harness.AllocatedKiB(func() {
			for k, l := range locks[:revoked] {
				if err := s.RequestRevoke(t.Context(), fmt.Sprint(k)); err != nil {
					t.Fatal(err)
				}
				<-l.Revoked()
				time.Sleep(time.Millisecond)
			}
		})
	})
}

//go:build integration

package placement_test

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An owner's crash leaves a majority that needs a distant voter. The leader poll waits for that voter, so the
// election depends on none of Raft's random timers.
func TestFailover_DistantVoters(t *testing.T) {
	const crashes, ms = 5, time.Millisecond
	for name, tt := range map[string]struct {
		near, distant         int // the owner is one of the near voters
		roundTrip, wantMedian time.Duration
	}{
		"OneOfThreeAt120ms": {near: 2, distant: 1, roundTrip: 120 * ms, wantMedian: 1500 * ms},
		"OneOfThreeAt220ms": {near: 2, distant: 1, roundTrip: 220 * ms, wantMedian: 1500 * ms},
		"TwoOfFiveAt220ms":  {near: 3, distant: 2, roundTrip: 220 * ms, wantMedian: 2200 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			voters := tt.near + tt.distant
			harness.Run(t, voters, &nodetest.Options{Replicas: voters}, func(t *testing.T, c *nodetest.Cluster) {
				var took []time.Duration
				for crash := range crashes {
					owner := crash % tt.near
					c.PinOwner(1, owner)
					for i := range tt.near {
						for k := tt.near; k < voters; k++ {
							c.Delay(i, k, tt.roundTrip/2, ms)
						}
					}
					// Connections that have just been made are redialled more slowly. The crashes also
					// fall between different heartbeats.
					time.Sleep(4*time.Second + time.Duration(crash)*43*ms)
					began := time.Now()
					c.Kill(owner)
					c.AwaitOwner(1)
					took = append(took, time.Since(began))
					c.Heal()
					c.Restart(owner)
					c.AwaitReady()
				}
				slices.Sort(took)
				t.Logf("the failovers took %v", took)
				if got := took[crashes/2]; got > tt.wantMedian {
					t.Errorf("got a median failover of %v, want at most %v", got, tt.wantMedian)
				}
			})
		})
	}
}

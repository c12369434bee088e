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

// The owner freezes and the third voter abstains, so no leader poll gets a majority. A replica that Raft elects
// meanwhile claims the shard without waiting for its poll.
func TestFailover_ElectedDuringPoll(t *testing.T) {
	const owner, candidate, abstainer, ms = 0, 1, 2, time.Millisecond
	harness.Run(t, 3, &nodetest.Options{}, func(t *testing.T, c *nodetest.Cluster) {
		for round := range 16 {
			c.PinOwner(1, owner)
			time.Sleep(4*time.Second + time.Duration(round)*43*ms)
			// A replica abstains until it has heard from a leader.
			c.Kill(abstainer)
			c.Pause(owner)
			restarted := make(chan error, 1)
			go func() { restarted <- c.TryRestart(abstainer) }() // Stops once the node has joined.
			term := c.Term(1, candidate)
			elected := time.Now()
			for began := time.Now(); c.Owner(1) <= owner && time.Since(began) < time.Minute; {
				time.Sleep(5 * ms)
				if now := c.Term(1, candidate); now != term {
					term = now
					elected = time.Now()
				}
			}
			if got, want := time.Since(elected), 150*ms; got > want {
				t.Errorf("got an owner %v after the election, want at most %v", got, want)
			}
			c.Resume(owner)
			if err := <-restarted; err != nil {
				t.Fatal(err)
			}
			c.AwaitReady()
		}
	})
}

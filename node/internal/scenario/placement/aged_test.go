//go:build integration

package placement_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

const mib = 1 << 20

// lengthenLogs adds that many MiB to the log of each shard, through node i.
func (f *fleet) lengthenLogs(i, size int) {
	harness.Concurrently(f.shards, func(s int) { harness.LengthenLog(f.t, f.Node(i).ShardAt(s+1), size) })
}

// age gives the cluster long logs, many timers and many departed members.
func (f *fleet) age() {
	f.lengthenLogs(0, harness.Scale(2, 6))
	for s := range f.shards {
		harness.AddTimers(f.t, f.Node(0).ShardAt(s+1), harness.Scale(3, 30))
	}
	harness.AddDeparted(f.Cluster, harness.Scale(2, 50))
}

// cost runs step, and returns its duration, the bytes of its Raft traffic, and how many states it sent.
func (f *fleet) cost(step func()) (took time.Duration, bytes, states int64) {
	f.traffic.Bytes.Store(0)
	f.traffic.States.Store(0)
	began := time.Now()
	step()
	took, bytes, states = time.Since(began), f.traffic.Bytes.Load(), f.traffic.States.Load()
	f.t.Logf("took %v, and sent %d KiB with %d states", took, bytes>>10, states)
	return took, bytes, states
}

// The only node hands its shards to a successor as quickly after a long history as without one.
func TestMove_LongLogs(t *testing.T) {
	t.Run("FromBase", func(t *testing.T) { checkLongLogs(t, false) })
	t.Run("FromEmptyState", func(t *testing.T) { checkLongLogs(t, true) })
}

func checkLongLogs(t *testing.T, fromEmptyState bool) {
	runFleet(t, fleetOptions{nodes: 1, shards: harness.Scale(2, 12), ephemeral: true, fromEmptyState: fromEmptyState}, func(t *testing.T, f *fleet) {
		f.lengthenLogs(0, harness.Scale(8, 44))
		f.grow(1)
		f.AwaitReady()
		took, bytes, _ := f.cost(func() { f.stop(0) })
		if took > 4*time.Second || bytes > mib {
			t.Errorf("the stop took %v and sent %d bytes, want at most 4s and 1 MiB", took, bytes)
		}
		f.wantIntact()
	})
}

// Each of several new replicas of a shard gets the state instead of the log.
func TestMove_SeveralReplicasAtOnce(t *testing.T) {
	t.Run("FromBase", func(t *testing.T) { checkSeveralReplicas(t, false) })
	t.Run("FromEmptyState", func(t *testing.T) { checkSeveralReplicas(t, true) })
}

func checkSeveralReplicas(t *testing.T, fromEmptyState bool) {
	runFleet(t, fleetOptions{nodes: 3, shards: 1, ephemeral: true, fromEmptyState: fromEmptyState}, func(t *testing.T, f *fleet) {
		f.lengthenLogs(0, 2)
		f.grow(3)
		f.AwaitReady()
		if _, bytes, _ := f.cost(func() { f.stop(0, 1, 2) }); bytes > mib {
			t.Errorf("the stop sent %d bytes, want at most 1 MiB", bytes)
		}
		f.wantIntact()
	})
}

// A replica that was away gets the smaller of the state and the missing entries, and gets the entries
// as fast as it acknowledges them.
func TestCatchUp_SendsWhatIsSmaller(t *testing.T) {
	for name, tt := range map[string]struct {
		stateMiB, missedMiB int
		restart, lowDisk    bool
		acksLost            bool // the replica has more entries than its leader knows
		wantStates, wantMiB int64
		within              time.Duration
	}{
		"Restarted":    {missedMiB: 4, restart: true, wantStates: 1, wantMiB: 1, within: time.Second},
		"Partitioned":  {missedMiB: 4, wantStates: 1, wantMiB: 1, within: 2 * time.Second},
		"AcksLost":     {missedMiB: 4, acksLost: true, wantStates: 1, wantMiB: 1, within: 2 * time.Second},
		"LargeState":   {stateMiB: 13, missedMiB: 13, restart: true, wantMiB: 18, within: time.Second},
		"StateRefused": {missedMiB: 4, lowDisk: true, wantStates: 3, wantMiB: 9, within: 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, shards: 1}, func(t *testing.T, f *fleet) {
				owner := f.AwaitOwner(1)
				away := harness.Others(f.Cluster, owner)[0]
				for i := range 2 * tt.stateMiB {
					harness.MustPut(t, f.Node(owner).ShardAt(1), fmt.Sprint(i), string(make([]byte, mib/2)))
				}
				if tt.acksLost {
					f.PartitionOneWay(away, owner)
					for range 3 {
						harness.MustPut(t, f.Node(owner).ShardAt(1), "unacknowledged", "")
						time.Sleep(10 * time.Millisecond)
					}
				}
				comeBack := f.Heal
				if tt.restart {
					f.Close(away)
					comeBack = func() { f.Restart(away) }
				} else {
					f.Reject(away, owner)
				}
				before, _ := harness.Inspect(f.Node(owner)).Applied(1)
				f.lengthenLogs(owner, tt.missedMiB)
				f.Disk(away).Low(tt.lowDisk)
				goal, _ := harness.Inspect(f.Node(owner)).Applied(1)
				var began time.Time // of the transfer; the time to reconnect varies by more than a heartbeat
				took, bytes, states := f.cost(func() {
					comeBack()
					f.Await("the replica to catch up", func() bool {
						applied, _ := harness.Inspect(f.Node(away)).Applied(1)
						if applied <= before+2 {
							began = time.Now()
						}
						return applied >= goal
					})
				})
				if transfer := time.Since(began); tt.wantStates == 0 && transfer > 80*time.Millisecond {
					t.Errorf("the entries after the first part took %v, want at most 80 ms", transfer)
				}
				if took > tt.within || bytes > tt.wantMiB*mib || states != tt.wantStates {
					t.Errorf("got %v, %d bytes and %d states, want at most %v and %d MiB, and %d states", took, bytes, states, tt.within, tt.wantMiB, tt.wantStates)
				}
			})
		})
	}
}

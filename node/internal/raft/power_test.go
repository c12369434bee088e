package raft

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	sm "github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A slowDisk has syncs of an adjustable duration, and can lose power.
type slowDisk struct {
	*vfs.MemFS
	delay atomic.Int64
}

func (d *slowDisk) slow(delay time.Duration) { d.delay.Store(int64(delay)) }

func (d *slowDisk) mount() vfs.FS {
	return errorfs.Wrap(d.MemFS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			time.Sleep(time.Duration(d.delay.Load()))
		}
		return nil
	}))
}

// survives reports whether the replica's log would have the command after a power failure now.
func (d *slowDisk) survives(t *testing.T, replica uint64, command string) (found bool) {
	t.Helper()
	db, err := pebble.Open("/log", &pebble.Options{FS: d.CrashClone(vfs.CrashCloneCfg{}), Logger: storage.NewGuard(hclog.NewNullLogger(), nil)})
	if err != nil {
		t.Fatal(err)
	}
	err = raftlog.Walk(db, 1, replica, 0, math.MaxUint64, func(e raftlog.Entry) error {
		found = found || string(e.Command) == command
		return nil
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return found
}

const longPause = 3 * time.Second

// pausing is a state machine that takes time to apply the commands "pause" and "long pause".
type pausing struct{ inert }

func (pausing) Update(es []sm.Entry) ([]sm.Entry, error) {
	switch string(es[0].Cmd) {
	case "pause":
		time.Sleep(10 * time.Millisecond)
	case "long pause":
		time.Sleep(longPause)
	}
	return es, nil
}

// A slowGroup is a group with a leader, on slow disks.
type slowGroup struct {
	*five
	disks map[uint64]*slowDisk
	lead  uint64
}

func runSlowGroup(t *testing.T, voters uint64, f func(t *testing.T, g slowGroup)) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		g := slowGroup{disks: map[uint64]*slowDisk{}}
		g.five = &five{t: t, hosts: startGroup(t, memnet.New(memnet.Options{}), voters, func(r uint64) vfs.FS {
			g.disks[r] = &slowDisk{MemFS: vfs.NewCrashableMem()}
			return g.disks[r].mount()
		})}
		g.lead = g.leader()
		time.Sleep(time.Second) // The leader's first entry is committed everywhere.
		defer func() {
			for _, d := range g.disks {
				d.slow(0)
			}
		}()
		f(t, g)
	})
}

func (g slowGroup) propose(command string) {
	if err := g.hosts[g.lead].Propose(g.t.Context(), 1, []byte(command), 5*time.Second); err != nil {
		g.t.Errorf("propose %q: %v", command, err)
	}
}

// A write is on the disks of a quorum when it is acknowledged, whichever disks are slow.
func TestHost_PowerCut(t *testing.T) {
	const slow = 20 * time.Millisecond
	for name, delays := range map[string][]time.Duration{ // the leader first
		"SoleVoter":             {slow},
		"SlowFollowers":         {0, slow, slow},
		"SlowLeaderAndFollower": {slow, slow, 0},
		"SlowLeaderOfTwo":       {slow, 0},
	} {
		t.Run(name, func(t *testing.T) {
			voters := uint64(len(delays))
			runSlowGroup(t, voters, func(t *testing.T, g slowGroup) {
				for r, d := range g.disks {
					d.slow(delays[(r+voters-g.lead)%voters])
				}
				var earlier sync.WaitGroup
				defer earlier.Wait()
				earlier.Go(func() { g.propose("earlier") }) // Its sync must not count for the next entry.
				time.Sleep(slow / 2)
				g.propose("write")
				copies := uint64(0)
				for r, d := range g.disks {
					if d.survives(t, r, "write") {
						copies++
					}
				}
				if 2*copies <= voters {
					t.Errorf("an acknowledged write is lost: got %d copies, want a majority of %d", copies, voters)
				}
			})
		})
	}
}

// A leader that becomes the sole voter commits its whole log, which must be durable by then.
func TestHost_PowerCutAfterRemoval(t *testing.T) {
	runSlowGroup(t, 2, func(t *testing.T, g slowGroup) {
		change := g.change(g.lead)
		var earlier sync.WaitGroup
		defer earlier.Wait()
		earlier.Go(func() { g.propose("pause") })
		time.Sleep(time.Millisecond)
		earlier.Go(func() {
			if err := g.hosts[g.lead].Change(t.Context(), 1, change, owner.Step{Kind: owner.Remove, Replica: 3 - g.lead}, time.Second); err != nil {
				t.Errorf("remove the follower: %v", err)
			}
		})
		time.Sleep(time.Millisecond) // The removal is committed, but not applied.
		g.disks[g.lead].slow(20 * time.Millisecond)
		g.propose("write")
		if !g.disks[g.lead].survives(t, g.lead, "write") {
			t.Error("an acknowledged write is lost")
		}
	})
}

// While a group shrinks to one voter, every write is on the disks of a quorum when it is acknowledged.
func TestHost_PowerCutWhileShrinking(t *testing.T) {
	const ms = time.Millisecond
	for name, delays := range map[string][3]time.Duration{ // the leader, and the followers in the order of removal
		"SlowLeader":       {20 * ms, ms, ms},
		"SlowFollowers":    {ms, 20 * ms, 13 * ms},
		"SlowLastFollower": {7 * ms, ms, 20 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			runSlowGroup(t, 3, func(t *testing.T, g slowGroup) {
				replicas := []uint64{g.lead, g.lead%3 + 1, (g.lead+1)%3 + 1}
				for i, r := range replicas {
					g.disks[r].slow(delays[i])
				}
				var writes sync.WaitGroup
				defer writes.Wait()
				for i := range 30 {
					writes.Go(func() {
						time.Sleep(time.Duration(i) * 6 * ms)
						g.proposeDurably(fmt.Sprint("write ", i))
					})
				}
				for _, r := range replicas[1:] {
					step := owner.Step{Kind: owner.Remove, Replica: r}
					if err := g.hosts[g.lead].Change(t.Context(), 1, g.change(g.lead), step, time.Second); err != nil {
						t.Errorf("remove replica %d: %v", r, err)
					}
				}
			})
		})
	}
}

// proposeDurably proposes a command to a shrinking group of up to three voters, and checks its copies.
func (g slowGroup) proposeDurably(command string) {
	g.propose(command)
	quorum := len(g.hosts[g.lead].Voters(1))/2 + 1
	var copies []uint64
	for r, d := range g.disks {
		if d.survives(g.t, r, command) {
			copies = append(copies, r)
		}
	}
	if len(copies) < quorum || !slices.Contains(copies, g.lead) {
		g.t.Errorf("an acknowledged write is lost: got %q on %v, want %d copies including replica %d", command, copies, quorum, g.lead)
	}
}

// A leadership is confirmed without the disk, even while every disk is busy with slow syncs.
func TestHost_ReadDuringSyncs(t *testing.T) {
	t.Run("SoleVoter", func(t *testing.T) { readDuringSyncs(t, 1) })
	t.Run("ThreeVoters", func(t *testing.T) { readDuringSyncs(t, 3) })
}

func readDuringSyncs(t *testing.T, voters uint64) {
	runSlowGroup(t, voters, func(t *testing.T, g slowGroup) {
		for _, d := range g.disks {
			d.slow(250 * time.Millisecond)
		}
		g.propose("first") // The first slow sync looks like a hang.
		var writes sync.WaitGroup
		defer writes.Wait()
		for range 10 {
			writes.Go(func() { g.propose("write") })
			time.Sleep(70 * time.Millisecond)
			began := time.Now()
			if err := g.hosts[g.lead].Read(t.Context(), 1, time.Second); err != nil || time.Since(began) > 5*time.Millisecond {
				t.Errorf("got %v after %v, want a confirmation at once", err, time.Since(began))
			}
		}
	})
}

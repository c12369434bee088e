//go:build integration

package damage_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The replicas of a node that returns with an empty disk are rebuilt after its probation, unless the user
// has chosen the wait or the name is ambiguous.
func TestNamesake(t *testing.T) {
	wipe := func(c *nodetest.Cluster) {
		c.Kill(2)
		c.Wipe(2)
		c.Restart(2)
	}
	for name, x := range map[string]struct {
		replaceAfter  time.Duration
		lose          func(*nodetest.Cluster)
		wantTolerance int
	}{
		"Default":    {lose: wipe, wantTolerance: 1},
		"ChosenWait": {replaceAfter: 5 * time.Minute, lose: wipe},
		"OtherName": {lose: func(c *nodetest.Cluster) {
			c.Kill(2)
			c.Add(nil)
		}},
		"RanSideBySide": {lose: func(c *nodetest.Cluster) {
			twin := c.Add(func(c *node.Config) { c.Name = "node-2" })
			time.Sleep(40 * time.Second)
			c.AwaitSettled()
			if slices.Contains(c.Replicas(1), 2) {
				twin = 2
			}
			c.Kill(twin)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.ReplaceAfter(x.replaceAfter)}, func(t *testing.T, c *nodetest.Cluster) {
				x.lose(c)
				for _, want := range []int{0, x.wantTolerance} {
					time.Sleep(20 * time.Second)
					if h := health(t, c.Node(0)); h.FailureTolerance != want {
						t.Errorf("got tolerance %d and %q, want %d", h.FailureTolerance, h.Problems, want)
					}
				}
			})
		})
	}
}

// A majority is restored from older disks, and both histories then reach the same term. The replica with
// the other history neither counts nor leads, so the writes after the restore stay.
func TestRestoredMajority_SameTerm(t *testing.T) {
	const lost = 30
	for name, x := range map[string]struct {
		kept int
		// The majority elects another leader, or has none, when the third node returns.
		elects, leaderless bool
		snapshotEntries    uint64
		keepsRunning       bool // the third node, behind a partition
		earlier            int  // lost writes before the term, which thus begins at a later index
	}{
		"ShorterLog":           {kept: 5},
		"LongerLog":            {kept: 2 * lost},
		"LaterLeader":          {kept: 2 * lost, elects: true},
		"LaterLeaderEqualLogs": {kept: lost, elects: true},
		"CompactedLog":         {kept: 2, snapshotEntries: 10},
		"NeverRestarted":       {kept: 2 * lost, keepsRunning: true},
		"RunningShiftedTerm":   {kept: 5, keepsRunning: true, earlier: lost},
		"NoLeader":             {kept: 5, leaderless: true},
		"NoLeaderShiftedTerm":  {kept: 5, leaderless: true, earlier: lost},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Env: harness.HideHashes, SnapshotEntries: x.snapshotEntries}, func(t *testing.T, c *nodetest.Cluster) {
				// reach leaves the given nodes' history in a term that no earlier election can have passed.
				term := c.Term(1, 0) + 5
				reach := func(term uint64, nodes ...int) {
					for {
						owner := c.AwaitOwner(1)
						c.PinOwner(1, owner)
						if got := c.Term(1, owner); got == term {
							return
						} else if got > term {
							t.Fatalf("got term %d, want %d", got, term)
						}
						next := nodes[(slices.Index(nodes, owner)+1)%len(nodes)]
						c.PinOwner(1, next)
						harness.Inspect(c.Node(owner)).HandOver(1, c.Node(next).ID())
						c.AwaitOwnedBy(1, next)
					}
				}
				first, second := c.Clone(0), c.Clone(1)
				for range x.earlier {
					harness.MustPut(t, c.Node(0).ShardAt(1), "k0", "lost")
				}
				reach(term, 0, 1)
				for range lost {
					harness.MustPut(t, c.Node(0).ShardAt(1), "k0", "lost")
				}
				time.Sleep(time.Second)
				if x.keepsRunning {
					c.Isolate(2)
				} else {
					c.Close(2)
				}
				c.Close(0)
				c.Close(1)
				time.Sleep(20 * time.Second)
				c.Freeze(0) // Tokens go back with the disks. nodetest does not judge them while a clock stands.
				c.RestartAt(first, c.Addr(0))
				c.RestartAt(second, c.Addr(1))
				reach(term, first, second)
				for k := range x.kept {
					harness.MustPut(t, c.Node(first).ShardAt(1), fmt.Sprint("k", k), fmt.Sprint(k))
				}
				if x.elects {
					reach(term+1, first, second)
				}
				owner := c.AwaitOwner(1)
				if x.leaderless {
					c.Close(owner)
				}
				if x.keepsRunning {
					c.Heal()
					time.Sleep(20 * time.Second)
				} else {
					c.Restart(2)
				}
				time.Sleep(10 * time.Second)
				if x.leaderless {
					c.Restart(owner)
					time.Sleep(10 * time.Second)
				}
				if s := health(t, c.Node(first)).Shards[1]; s.FailureTolerance != 0 {
					t.Errorf("got %+v, want node 2 not to count", s)
				}
				harness.WantValues(t, c, first, x.kept)
				c.Kill(2)
			})
		})
	}
}

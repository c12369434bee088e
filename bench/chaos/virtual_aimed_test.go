//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	ownerLease = 800 * time.Millisecond
	sessionTTL = 3 * time.Second
	// longLease outlasts several elections among nodes with the default timeout.
	longLease = 10 * time.Second
)

// An aimedRun is a script of faults that leaves a single safety rule to prevent a violation. It
// starts on a cluster with one shard, which node 0 owns and all nodes replicate. The script only
// records events, and fails if it misses its aim. The lab's checks judge the history.
type aimedRun struct {
	name   string
	script func(*virtualCluster)
	nodes  int
	lease  time.Duration // of node 0: ownerLease or longLease
	loaded bool          // all workloads run; otherwise the log is idle
}

// Faults at the worst instants violate no guarantee. The command in ./mutants shows that these runs
// fail when a safety rule is broken. It relies on their names and on the format of a violation.
func TestAimed(t *testing.T) {
	first, last := seeds(t, 1, 100)
	for _, run := range []aimedRun{
		{"refused-owner", refusedOwner, 3, ownerLease, false},
		{"distant-owner", distantOwner, 3, ownerLease, false},
		{"lagging-voter", laggingVoter, 3, longLease, false},
		{"restarted-voters", restartedVoters, 3, longLease, false},
		{"voting-owner", votingOwner, 3, longLease, false},
		{"sleeping-owner", sleepingOwner, 3, ownerLease, false},
		{"sleeping-minority", sleepingMinority, 5, ownerLease, false},
		{"distant-sleeper", distantSleeper, 3, ownerLease, false},
		{"deposed-writer", deposedWriter, 3, ownerLease, false},
		{"deposed-sleeper", deposedSleeper, 3, ownerLease, false},
		{"late-release", lateRelease, 5, longLease, false},
		{"shard-hand-over", shardHandOver, 3, ownerLease, false},
		{"isolated-holder", isolatedHolder, 3, ownerLease, false},
		{"distant-holder", distantHolder, 3, ownerLease, false},
		{"holder-in-failover", holderInFailover, 3, ownerLease, false},
		{"holder-without-owner", holderWithoutOwner, 3, ownerLease, false},
		{"frozen-holder", frozenHolder, 3, ownerLease, false},
		{"lost-replies", lostReplies, 3, ownerLease, true},
		{"lost-call-reply", lostCallReply, 3, ownerLease, false},
		{"deposed-callee", deposedCallee, 3, ownerLease, false},
		{"slow-call", slowCall, 3, ownerLease, false},
		{"lost-entity-reply", lostEntityReply, 3, ownerLease, false},
		{"deposed-entity", deposedEntityHolder, 3, ownerLease, false},
		{"bank-crash", bankCrash, 3, ownerLease, false},
		{"bank-restore", bankRestore, 3, ownerLease, false},
		{"slow-pool", slowPool, 3, ownerLease, false},
		{"late-cron", lateCron, 3, ownerLease, false},
		{"restores", restores, 3, ownerLease, false},
	} {
		for seed := first; seed <= last; seed++ {
			t.Run(fmt.Sprintf("%s/seed=%d", run.name, seed), func(t *testing.T) {
				t.Parallel()
				var events history.Log
				defer func() { // also runs after a fatal error in the bubble
					for checker, found := range violations(events.Events()) {
						t.Errorf("violation of %q: %s", checker, found[0].Text)
					}
				}()
				synctest.Test(t, func(t *testing.T) { run.script(run.start(t, seed, &events)) })
			})
		}
	}
}

func (r aimedRun) start(t *testing.T, seed uint64, events *history.Log) *virtualCluster {
	const delay = 100 * time.Microsecond // the time of a commit would hide a slightly early grant
	o := nodetest.Options{Shards: 1, Replicas: r.nodes, Seed: seed, Delay: delay, Jitter: delay}
	o.Config = func(i int, c *node.Config) {
		c.OwnerLease, c.SessionTTL = ownerLease, sessionTTL
		if i == 0 && r.lease == longLease { // The long TTL keeps renewals out of the log.
			c.OwnerLease, c.ElectionTimeout, c.SessionTTL = longLease, longLease, time.Hour
		}
	}
	only := []func(*workload.Client){idleOwners}
	if r.loaded {
		only = nil
	}
	if r.name == "bank-restore" { // A backup of one shard is always consistent.
		o.Shards, only[0] = 2, func(*workload.Client) {}
	}
	v := newVirtualCluster(t, r.nodes, o, events, only...)
	v.c.AwaitSettled()
	v.c.PinOwner(1, 0)
	// The seed shifts the script against the heartbeats and renewals.
	time.Sleep(time.Second + time.Duration(rand.New(rand.NewPCG(seed, 0)).Int64N(int64(time.Second))))
	return v
}

// idleOwners tracks each ownership without writing, so that a partitioned replica keeps a complete
// log and can still be elected.
func idleOwners(c *workload.Client) {
	c.Go(func(ctx context.Context) {
		c.N.Own(ctx, nil, func(owned context.Context, o node.Ownership) error {
			drainSlowly(owned, c, history.ShardName(1), o)
			return nil
		})
	})
}

// drainSlowly is a callback that tracks its hold. When a hand-over begins, it keeps working for a
// while, and the hand-over must wait for that.
func drainSlowly(held context.Context, c *workload.Client, name string, h node.Hold) {
	const drainTime = 300 * time.Millisecond
	defer c.Track(name, 1, h)()
	<-held.Done()
	if errors.Is(context.Cause(held), node.ErrHandedOver) {
		reserve(c, name, h, c.Now(), drainTime)
		time.Sleep(drainTime)
	}
}

// reserve records that no successor of h may begin within the given time after start.
func reserve(c *workload.Client, name string, h node.Hold, start, length time.Duration) {
	e := c.New(history.Event{Kind: history.Reserved, Shard: 1, Name: name, Token: uint64(h.Token())})
	e.Start, e.End, e.Outcome = start, start+length, history.OK
	c.Emit(e)
}

func (v *virtualCluster) client(i int) *workload.Client { return v.members[i].client }

// must ends the run if a step of its script has failed.
func (v *virtualCluster) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

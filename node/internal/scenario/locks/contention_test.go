//go:build integration

package locks_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A lockLoad has clients on three nodes that acquire and release one name without a pause.
type lockLoad struct {
	clients int
	permits int           // 0 means a lock
	writes  int           // under each grant
	hold    time.Duration // of each grant, after its writes
}

func (l lockLoad) once(ctx context.Context, s *node.Shard) error {
	var release func(context.Context) error
	if l.permits > 0 {
		permit, err := s.Semaphore(ctx, "hot", l.permits, nil)
		if err != nil {
			return err
		}
		release = permit.Release
	} else {
		lock, err := s.Lock(ctx, "hot", nil)
		if err != nil {
			return err
		}
		release = lock.Unlock
	}
	for range l.writes {
		if _, err := s.Put(ctx, "k", nil, nil); err != nil {
			return err
		}
	}
	time.Sleep(l.hold)
	return release(ctx)
}

// run makes the given number of grants, and returns the log entries for each.
func (l lockLoad) run(t *testing.T, c *nodetest.Cluster, grants int64) float64 {
	proposals := func(s node.Stats) uint64 { return s.Proposals }
	before := harness.Total(c, proposals)
	var begun atomic.Int64
	harness.Concurrently(l.clients, func(k int) {
		for begun.Add(1) <= grants {
			if err := l.once(t.Context(), c.Node(k%3).ShardAt(1)); err != nil {
				t.Errorf("%+v: %v", l, err)
				return
			}
		}
	})
	return float64(harness.Total(c, proposals)-before) / float64(grants)
}

// runWithDelays runs f in clusters whose messages take 50 to 500 µs, and whose syncs take 1 to 5 ms.
func runWithDelays(t *testing.T, f func(t *testing.T, c *nodetest.Cluster, sync time.Duration)) {
	for _, seed := range harness.Seeds(2, 20) {
		random := rand.New(rand.NewPCG(seed, 0))
		delay := time.Duration(50+random.IntN(200)) * time.Microsecond
		sync := time.Duration(1+random.IntN(5)) * time.Millisecond
		t.Run(fmt.Sprintf("Seed%d/Delay%v/Sync%v", seed, delay, sync), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Seed: seed, Delay: delay, Jitter: delay}, func(t *testing.T, c *nodetest.Cluster) {
				for i := range c.Len() {
					c.Disk(i).Slow(sync)
				}
				lockLoad{clients: 3}.run(t, c, 30) // This opens the sessions.
				f(t, c, sync)
			})
		})
	}
}

// The requests for a contended lock or semaphore share the entries of the holders' writes and releases.
func TestContendedLock_Entries(t *testing.T) {
	runWithDelays(t, func(t *testing.T, c *nodetest.Cluster, sync time.Duration) {
		for _, tc := range []struct {
			load       lockLoad
			maxEntries float64
		}{
			{lockLoad{clients: 16}, 1.15},
			{lockLoad{clients: 3}, 1.15},
			{lockLoad{clients: 16, writes: 1}, 2.15},
			{lockLoad{clients: 16, hold: sync}, 1.15},
			{lockLoad{clients: 16, permits: 1}, 1.15},
		} {
			if got := tc.load.run(t, c, 80); got > tc.maxEntries {
				t.Errorf("%+v: got %.2f entries for each grant, want at most %v", tc.load, got, tc.maxEntries)
			}
		}
	})
}

// Right after quick releases, a call that does not have to wait for a holder takes only its own entry.
func TestContendedLock_OthersDoNotWait(t *testing.T) {
	runWithDelays(t, func(t *testing.T, c *nodetest.Cluster, sync time.Duration) {
		ctx, s := t.Context(), c.Node(c.AwaitOwner(1)).ShardAt(1)
		harness.MustLock(t, s, "held")
		if _, err := s.Semaphore(ctx, "half full", 2, nil); err != nil {
			t.Fatal(err)
		}
		for name, call := range map[string]func(){
			"a free lock": func() { harness.MustLock(t, s, "free") },
			"a write":     func() { harness.MustPut(t, s, "k", "v") },
			"a free permit": func() {
				_, err := s.Semaphore(ctx, "half full", 2, nil)
				harness.WantErr(t, "a free permit", err, nil)
			},
			"TryLock": func() {
				_, err := s.TryLock(ctx, "held", nil)
				harness.WantErr(t, "TryLock", err, node.ErrHeld)
			},
		} {
			lockLoad{clients: 4}.run(t, c, 20)
			began := time.Now()
			call()
			if took, limit := time.Since(began), 3*sync+time.Millisecond; took > limit {
				t.Errorf("%s took %v, want at most %v", name, took, limit)
			}
		}
	})
}

// Followers learn late of entries that only hand a lock over, which saves messages. The delay is short,
// and does not apply to a write, for which watches may be waiting.
func TestContendedLock_FollowersLearnLate(t *testing.T) {
	runWithDelays(t, func(t *testing.T, c *nodetest.Cluster, _ time.Duration) {
		owner := c.Node(c.AwaitOwner(1))
		followerLagsAfter := func(wait time.Duration) bool {
			goal, _ := harness.Inspect(owner).Applied(1)
			time.Sleep(wait)
			for i := range c.Len() {
				if applied, _ := harness.Inspect(c.Node(i)).Applied(1); applied < goal {
					return true
				}
			}
			return false
		}
		const oneMessage, longestDelay = time.Millisecond, 20 * time.Millisecond
		load, lagged := lockLoad{clients: 4}, false
		for range 5 { // A heartbeat may announce the commit in some rounds.
			load.run(t, c, 30)
			lagged = followerLagsAfter(oneMessage) || lagged
			if followerLagsAfter(longestDelay) {
				t.Errorf("a follower has not applied the last release after %v", longestDelay)
			}
			load.run(t, c, 30)
			harness.MustPut(t, owner.ShardAt(1), "k", "v")
			if followerLagsAfter(oneMessage) {
				t.Errorf("a follower has not applied a write after %v", oneMessage)
			}
		}
		if !lagged {
			t.Error("the followers always applied the last release at once, want them to learn of it late")
		}
	})
}

//go:build integration

package node_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// proposed is how many entries all nodes have proposed.
func proposed(c *nodetest.Cluster) (n uint64) {
	for _, x := range c.Nodes() {
		n += x.Stats().Proposals
	}
	return n
}

// An uncontended lock, its unlock, a handoff between two waiters and a failed try each cost one log
// entry. Check, Locks and Get cost none.
func TestStats_EntriesOfALock(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		a, b := c.Node((owner+1)%3).ShardAt(1), c.Node((owner+2)%3).ShardAt(1)
		for _, s := range []*node.Shard{a, b} { // their sessions exist from here on
			harness.MustPut(t, s, "k", "v")
		}
		costs := func(what string, want uint64, f func()) {
			t.Helper()
			before := proposed(c)
			f()
			if got := proposed(c) - before; got != want {
				t.Errorf("%s: got %d entries, want %d", what, got, want)
			}
		}
		var l *node.Lock
		costs("a lock", 1, func() { l = harness.MustLock(t, a, "l") })
		costs("looking", 0, func() {
			for range b.Locks(t.Context(), "") {
			}
			if _, err := b.Get(t.Context(), "k"); err != nil || l.Check() != nil {
				t.Errorf("get: %v, check: %v", err, l.Check())
			}
		})
		costs("a try", 1, func() {
			_, err := b.TryLock(t.Context(), "l", nil)
			harness.WantErr(t, "try lock", err, node.ErrHeld)
		})
		var next *node.Lock
		granted := make(chan struct{})
		costs("a wait", 1, func() {
			go func() { // stops when the lock is granted
				next = harness.MustLock(t, b, "l")
				close(granted)
			}()
			time.Sleep(time.Second)
		})
		costs("a hand-off", 1, func() {
			if err := l.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
			<-granted
		})
		costs("an unlock", 1, func() {
			if err := next.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
		})
		costs("a lock and its unlock", 2, func() {
			if err := harness.MustLock(t, a, "m").Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
		})
	})
}

// With a stable owner, renewals cost no log entries over many TTLs. A node sends one message per
// owner every quarter of the TTL, however many sessions and shards it has there and whenever they
// were opened.
func TestStats_RenewalsCostNoEntries(t *testing.T) {
	const ttl, quarters = 2 * time.Second, 80
	o := &nodetest.Options{Shards: 4, Config: harness.SessionTTL(ttl)}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		caller := c.Add(func(c *node.Config) { c.NoReplicas = true })
		n := c.Node(caller)
		c.AwaitReady()
		owners := map[int]bool{}
		var xs []*node.Session
		for i := range 12 {
			s := n.ShardAt(i%4 + 1)
			owners[c.AwaitOwner(i%4+1)] = true
			x, err := s.Session(t.Context(), ttl+time.Duration(i%3)*100*time.Millisecond)
			if err != nil {
				t.Fatalf("open session: %v", err)
			}
			xs = append(xs, x)
			time.Sleep(time.Duration(37*i) * time.Millisecond)
		}
		time.Sleep(2 * ttl) // until they are renewed together
		entries, sent := proposed(c), n.Stats().RenewalsSent
		memory := harness.Total(c, func(s node.Stats) uint64 { return s.RenewalsInMemory })
		time.Sleep(quarters * ttl / 4)
		if got := proposed(c) - entries; got != 0 {
			t.Errorf("entries in %d TTLs: got %d, want none", quarters/4, got)
		}
		most := uint64(len(owners) * (quarters + 1))
		if got := n.Stats().RenewalsSent - sent; got > most || got < most/2 {
			t.Errorf("messages of one node to %d owners in %d quarters of the TTL: got %d, want at most %d", len(owners), quarters, got, most)
		}
		if got := harness.Total(c, func(s node.Stats) uint64 { return s.RenewalsInMemory }) - memory; got < uint64(len(xs)*quarters/2) {
			t.Errorf("renewals in memory: got %d of %d sessions in %d quarters", got, len(xs), quarters)
		}
		st := n.Stats()
		if st.Sessions != len(xs) || st.SessionsLost != 0 || st.RenewalsFailed != 0 {
			t.Errorf("stats of the caller: got %+v, want %d sessions and no failure", st.SessionStats, len(xs))
		}
		for i, x := range xs {
			if err := x.Check(); err != nil {
				t.Errorf("session %d: %v", i, err)
			}
		}
	})
}

// Sessions that fall silent together are checkpointed and expired together, in few entries. The
// owner counts their loss, and so does the holder when it returns.
func TestStats_SilentSessionsAreBatched(t *testing.T) {
	const count = 200
	t.Run("Owner", func(t *testing.T) { silenceSessions(t, harness.OwnerRenews, count, count+1) })
	t.Run("Voters", func(t *testing.T) { silenceSessions(t, harness.VotersRenew, count, 0) })
}

func silenceSessions(t *testing.T, renewals func(int, *env.Env), count int, wantCheckpointed uint64) {
	const ttl = 3 * time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl), Env: renewals}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		caller := c.Add(func(c *node.Config) { c.NoReplicas = true })
		n := c.Node(caller)
		for range count {
			if _, err := n.ShardAt(1).Session(t.Context(), ttl); err != nil {
				t.Fatalf("open session: %v", err)
			}
		}
		harness.MustLock(t, n.ShardAt(1), "l")
		time.Sleep(2 * ttl)
		if st := n.Stats(); st.Sessions != count+1 || st.Holds != 1 || st.OldestHold < 2*ttl || st.OldestHold > 3*ttl {
			t.Errorf("stats of the holder: got %+v, want %d sessions and a hold of %v", st.SessionStats, count+1, 2*ttl)
		}
		entries := proposed(c)
		c.Isolate(caller)
		time.Sleep(2 * ttl)
		st := c.Node(owner).Stats()
		if st.SessionsCheckpointed != wantCheckpointed || st.SessionsExpired != uint64(count+1) {
			t.Errorf("at the owner: got %d checkpointed and %d expired, want %d and %d", st.SessionsCheckpointed, st.SessionsExpired, wantCheckpointed, count+1)
		}
		if got := proposed(c) - entries; got > 10 || st.CheckpointsLogged > 5 || st.ExpiriesLogged > 5 {
			t.Errorf("got %d entries, %d checkpoints, %d expiries for %d sessions", got, st.CheckpointsLogged, st.ExpiriesLogged, count+1)
		}
		if st := n.Stats(); st.SessionsLost != uint64(count+1) || st.HoldsLost != 1 || st.Sessions != 0 || st.Holds != 0 || st.RenewalsFailed == 0 {
			t.Errorf("at the holder: got %+v, want all lost", st.SessionStats)
		}
	})
}

// A single put costs each replica one sync, and none for its commit or for the state.
func TestStats_OneSyncForAPut(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		const puts = 100
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		put := func() {
			harness.MustPut(t, s, "k", "v")
			time.Sleep(30 * time.Millisecond) // all have heard of its commit
		}
		put() // opens the session
		var before [3]uint64
		for i := range before {
			before[i] = c.Node(i).Stats().Syncs
		}
		for range puts {
			put()
		}
		for i := range before {
			if got := c.Node(i).Stats().Syncs - before[i]; got != puts {
				t.Errorf("node %d synced %d times for %d puts", i, got, puts)
			}
		}
	})
}

// Entries that reach a node during a sync share the next one, whichever dragonboat worker handles
// their shards, and whether the node leads or follows.
func TestStats_OneSyncForWhatWaits(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		for round := range 12 {
			i := round % 3
			put := func(shard int) {
				_, err := c.Node(i).ShardAt(shard).Put(t.Context(), "k", nil, nil)
				harness.WantErr(t, "put", err, nil)
			}
			harness.Concurrently(3, func(k int) { put(k + 1) }) // opens the sessions
			time.Sleep(30 * time.Millisecond)
			before := c.Node(i).Stats()
			c.Disk(i).Stall()
			time.AfterFunc(30*time.Millisecond, c.Disk(i).Resume)
			harness.Concurrently(3, func(k int) { // shards 1 and 3 have the same worker
				time.Sleep(time.Duration(k) * 10 * time.Millisecond)
				put(k + 1)
			})
			time.Sleep(50 * time.Millisecond)
			if after := c.Node(i).Stats(); after.Syncs-before.Syncs != 2 {
				t.Errorf("node %d synced %d times for %d entries, want twice", i, after.Syncs-before.Syncs, after.Entries-before.Entries)
			}
		}
	})
}

//go:build integration

package records_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A revision too large for one reply, such as the end of a session with large ephemeral records,
// reaches every node complete and once. Later revisions follow.
func TestShard_Watch_LargeRevision(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(nil)
		c.AwaitReady()
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		var mirrors []*nodetest.Mirror
		for _, i := range []int{0, remote} {
			mirrors = append(mirrors, c.Mirror(c.Node(i).ShardAt(1), "k", &node.WatchOptions{Initial: true}))
		}
		x, err := s.Session(t.Context(), 10*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		n := harness.UnderRace(17, 4) // of 512 KiB: more than the 8 MiB that an answer may have
		for k := range n {
			if _, err := s.In(x).Put(t.Context(), fmt.Sprintf("k%02d", k), make([]byte, 512<<10), &node.PutOptions{Ephemeral: true}); err != nil {
				t.Fatal(err)
			}
		}
		if err := x.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		harness.MustPut(t, s, "k-last", "")
		for i, m := range mirrors {
			m.Await(s, "k", 20*time.Second)
			if events, _ := m.Events(); events != 2*n+1 {
				t.Errorf("mirror %d: %d events, want %d", i, events, 2*n+1)
			}
			m.Stop()
		}
	})
}

// If a node without a replica follows a replica that has lost its quorum, it switches to a healthy
// one within seconds.
//
// See https://github.com/airbnb/synapse/pull/287.
func TestWatch_LeavesSourceWithoutQuorum(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(nil)
		c.AwaitReady()
		for lost := range 3 {
			m := c.Mirror(c.Node(remote).ShardAt(1), "k", &node.WatchOptions{Initial: true})
			time.Sleep(2 * time.Second)
			for _, i := range harness.Others(c, lost, remote) {
				c.Drop(lost, i)
			}
			time.Sleep(10 * time.Second)
			s := c.Node(harness.Others(c, lost, remote)[0]).ShardAt(1)
			harness.MustPut(t, s, "k", fmt.Sprint(lost))
			m.Await(s, "k", 5*time.Second)
			m.Stop()
			c.Heal()
			c.AwaitReady()
		}
	})
}

// A transaction that reads more than fits in one reply succeeds at the first attempt, with all
// values, from every node.
func TestShard_Txn_LargeAnswer(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		value := strings.Repeat("v", 500<<10)
		x := node.Txn{Then: []node.Op{node.AddOp("n", 1)}}
		for k := range harness.UnderRace(17, 4) {
			key := fmt.Sprintf("k%02d", k)
			harness.MustPut(t, c.Node(owner).ShardAt(1), key, value+key)
			x.Then = append(x.Then, node.GetOp(key))
		}
		for i := range c.Len() {
			n := c.Node(i)
			before := n.Stats().Retries
			res, err := n.ShardAt(1).Txn(harness.Within(t, 30*time.Second), x)
			if err != nil || res.Results[0].Number != int64(i)+1 {
				t.Fatalf("node %d: got %v, %v, want the counter at %d", i, res.Results, err, i+1)
			}
			for k, r := range res.Results[1:] {
				if want := value + x.Then[k+1].Key; string(r.Record.Value) != want || !r.Found {
					t.Errorf("node %d: read %d got %d bytes, want %d", i, k, len(r.Record.Value), len(want))
				}
			}
			if now := n.Stats().Retries; now != before {
				t.Errorf("node %d: %d attempts failed, want none: what was done must not look as if it was not", i, now-before)
			}
		}
	})
}

// Large writes to many shards over a slow network do not delay the shards' lease confirmations.
func TestOwnership_LargeValuesOfManyShards(t *testing.T) {
	shards := harness.UnderRace(16, 4)
	harness.Run(t, 3, &nodetest.Options{Shards: shards, Delay: 20 * time.Millisecond}, func(t *testing.T, c *nodetest.Cluster) { // 13 MB/s for each connection
		lapsed := func() (n uint64) {
			for i := range c.Len() {
				n += c.Node(i).Stats().OwnershipsLapsed
			}
			return n
		}
		before := lapsed()
		value := make([]byte, harness.UnderRace(100<<10, 10<<10))
		var wg sync.WaitGroup
		for shard := 1; shard <= shards; shard++ {
			s := c.Node(c.AwaitOwner(shard)).ShardAt(shard)
			for k := range 10 {
				wg.Go(func() { // stops when it has written
					for range 2 {
						if _, err := s.Put(harness.Within(t, 30*time.Second), fmt.Sprint(k), value, nil); err != nil {
							t.Errorf("put: %v", err)
						}
					}
				})
			}
		}
		wg.Wait()
		if got := lapsed() - before; got != 0 {
			t.Errorf("%d leases ran out, want none", got)
		}
	})
}

// stuckShards makes the large entries of some shards fail, as they do while a quorum of replicas is
// still catching up.
type stuckShards struct {
	mu     sync.Mutex // guards shards
	shards []int
}

func (x *stuckShards) set(shards ...int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.shards = shards
}

func (x *stuckShards) Propose(_ context.Context, shard uint64, entry []byte, next func() error) error {
	x.mu.Lock()
	stuck := slices.Contains(x.shards, int(shard))
	x.mu.Unlock()
	if !stuck || len(entry) < 100<<10 {
		return next()
	}
	time.Sleep(2 * time.Second)
	return raft.ErrOutcomeUnknown
}

func (x *stuckShards) Read(_ context.Context, _ uint64, next func() error) error { return next() }

// Shards that cannot commit for a while do not block large writes to the node's other shards.
func TestOwnership_LargeValuesBesideStuckShards(t *testing.T) {
	const shards = 7 // on three nodes: one owns three
	var stuck stuckShards
	harness.Run(t, 3, &nodetest.Options{Shards: shards, Env: func(_ int, e *env.Env) { e.Raft = &stuck }}, func(t *testing.T, c *nodetest.Cluster) {
		owned := make([][]int, c.Len())
		for shard := 1; shard <= shards; shard++ {
			i := c.AwaitOwner(shard)
			owned[i] = append(owned[i], shard)
		}
		i := slices.IndexFunc(owned, func(s []int) bool { return len(s) >= 3 })
		n, half := c.Node(i), make([]byte, harness.UnderRace(510<<10, 55<<10))
		x := node.Txn{Then: []node.Op{node.PutOp("a", half, nil), node.PutOp("b", half, nil)}}
		stuck.set(owned[i][:2]...)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for _, shard := range owned[i][:2] {
			wg.Go(func() { // stops when cancelled
				for ctx.Err() == nil {
					_, _ = n.ShardAt(shard).Txn(ctx, x)
				}
			})
		}
		time.Sleep(5 * time.Second)
		for range 5 {
			began := time.Now()
			if _, err := n.ShardAt(owned[i][2]).Txn(harness.Within(t, 30*time.Second), x); err != nil {
				t.Errorf("write to the sound shard: %v", err)
			}
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("a write to the sound shard took %v", took)
			}
		}
		cancel()
		wg.Wait()
	})
}

// While its large writes wait for the network budget, a shard keeps its sessions, opens new ones
// and can be handed over.
func TestOwnership_LargeValuesWithoutRoom(t *testing.T) {
	t.Run("Owner", func(t *testing.T) { largeValuesWithoutRoom(t, harness.OwnerRenews) })
	t.Run("Voters", func(t *testing.T) { largeValuesWithoutRoom(t, harness.VotersRenew) })
}

func largeValuesWithoutRoom(t *testing.T, renewals func(int, *env.Env)) {
	const ttl = 2 * time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl), Env: renewals}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		owner, other := c.Node(i), c.Node(harness.Others(c, i)[0])
		l := harness.MustLock(t, other.ShardAt(1), "lock")
		harness.MustPut(t, owner.ShardAt(1), "k", "v") // the session is there
		free := harness.Inspect(owner).FillNetwork()
		written := make(chan error, 1)
		go func() { // stops when it is written, or with the node
			_, err := owner.ShardAt(1).Put(harness.Within(t, time.Minute), "k", make([]byte, 100<<10), nil)
			written <- err
		}()
		time.Sleep(100 * time.Millisecond)
		harness.Inspect(owner).ForceLoggedRenewals(1)
		time.Sleep(2 * ttl)
		harness.WantErr(t, "a lock after twice its TTL", l.Check(), nil)
		if _, err := other.ShardAt(1).Session(harness.Within(t, time.Second), 0); err != nil {
			t.Fatalf("a new session: %v", err)
		}
		if len(written) != 0 {
			t.Error("the large value did not wait")
		}
		began := time.Now()
		harness.Inspect(owner).HandOver(1, other.ID())
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the hand-over took %v", took)
		}
		free()
		if err := <-written; err != nil {
			t.Errorf("the large value: %v", err)
		}
	})
}

// Writers that wait for the network budget do not delay session expiry, even while the owner has to
// record the rest of a Grace period.
func TestOwnership_LargeValuesHoldUpNoExpiry(t *testing.T) {
	const ttl = 2 * time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		dies, waits := harness.Others(c, owner)[0], harness.Others(c, owner)[1]
		first := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		if _, err := c.Node(first).ShardAt(1).Lock(t.Context(), "closed", &node.LockOptions{Grace: time.Minute}); err != nil {
			t.Fatal(err)
		}
		_ = harness.MustLock(t, c.Node(dies).ShardAt(1), "l")
		c.Kill(first)
		time.Sleep(2 * ttl) // its Grace has begun
		freed := make(chan time.Time, 1)
		go func() { // stops when the lock is free
			if _, err := c.Node(waits).ShardAt(1).Lock(t.Context(), "l", nil); err != nil {
				t.Error(err)
			}
			freed <- time.Now()
		}()
		time.Sleep(100 * time.Millisecond)
		free := harness.Inspect(c.Node(owner)).FillNetwork()
		written := make(chan error, 1)
		go func() { // stops when there is room
			_, err := c.Node(owner).ShardAt(1).Put(harness.Within(t, time.Minute), "k", make([]byte, 100<<10), nil)
			written <- err
		}()
		time.Sleep(5 * time.Second) // a part of the Grace is to be recorded
		c.Kill(dies)
		died := time.Now()
		time.Sleep(3 * ttl)
		free()
		if took := (<-freed).Sub(died); took > 2*ttl {
			t.Errorf("the lock of a dead node was free after %v, want at most %v", took, 2*ttl)
		}
		if err := <-written; err != nil {
			t.Errorf("the large value: %v", err)
		}
	})
}

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// In a two-to-three partition, the minority refuses locks, swaps, permits, leaderships, runs and
// sessions, and so issues no tokens. The majority continues, whichever side the owner was on.
// Afterwards there is one history, in which no token was issued twice.
//
// See https://jepsen.io/analyses/hazelcast-3-8-3.
func TestPartition_MinorityRefusesEverything(t *testing.T) {
	harness.Run(t, 5, &nodetest.Options{Replicas: 5}, func(t *testing.T, c *nodetest.Cluster) {
		h := c.History()
		tokens := map[node.Token]string{}
		for _, ownerIn := range []string{"minority", "majority"} {
			owner := c.AwaitOwner(1)
			few := harness.Others(c, owner)[:2]
			if ownerIn == "minority" {
				few = []int{owner, harness.Others(c, owner)[0]}
			}
			many := harness.Others(c, few...)
			before, err := h.Put(harness.Within(t, 10*time.Second), c.Node(few[1]).ShardAt(1), "cas", "before")
			if err != nil {
				t.Fatal(err)
			}
			c.Partition(few, many)
			time.Sleep(2 * time.Second)
			var wg sync.WaitGroup
			for _, i := range few {
				s := c.Node(i).ShardAt(1)
				for name, write := range writes(harness.Within(t, 3*time.Second), 1) {
					wg.Go(func() { // stops after 3 s
						if err := write(s); !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown) && !errors.Is(err, context.DeadlineExceeded) {
							t.Errorf("owner in the %s: %s in the minority: got %v, want ErrNoQuorum, ErrUnknown or the end of its ctx", ownerIn, name, err)
						}
					})
				}
				wg.Go(func() { // stops after 3 s
					if _, err := h.CompareAndSwap(harness.Within(t, 3*time.Second), s, "cas", before, "minority"); err == nil {
						t.Errorf("owner in the %s: the minority swapped", ownerIn)
					}
				})
			}
			if _, err := h.CompareAndSwap(harness.Within(t, 20*time.Second), c.Node(many[0]).ShardAt(1), "cas", before, "majority"); err != nil {
				t.Errorf("owner in the %s: swap in the majority: %v", ownerIn, err)
			}
			for _, k := range harness.HoldKinds() {
				x, err := k.Acquire(harness.Within(t, 20*time.Second), c.Node(many[1]).ShardAt(1), ownerIn+k.Name)
				if err != nil {
					t.Errorf("owner in the %s: %s in the majority: %v", ownerIn, k.Name, err)
					continue
				}
				if tokens[x.Token()] != "" {
					t.Errorf("token %d was given to %s and to %s", x.Token(), tokens[x.Token()], k.Name)
				}
				tokens[x.Token()] = k.Name
			}
			wg.Wait()
			c.Heal()
			c.AwaitReady()
			time.Sleep(15 * time.Second) // what the minority's calls left is undone, or has timed out
			for i := range c.Len() {
				r, err := h.Get(harness.Within(t, 10*time.Second), c.Node(i).ShardAt(1), "cas")
				if err != nil || string(r.Value) != "majority" {
					t.Errorf("owner in the %s: node %d reads %q, %v, want what the majority wrote", ownerIn, i, r.Value, err)
				}
			}
			if l, err := c.Node(few[0]).ShardAt(1).TryLock(harness.Within(t, 10*time.Second), "free", nil); err != nil {
				t.Errorf("owner in the %s: a lock that only the minority asked for: %v", ownerIn, err)
			} else if err := l.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

// All nodes are stopped, wiped and bootstrapped again under the same names. Old handles fail at
// once, and old holds guard nothing in the new cluster, even where the tokens happen to match.
//
// See https://github.com/hazelcast/hazelcast/issues/17436.
func TestHold_FromReplacedClusterFails(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(i).ShardAt(1)
		old := map[string]harness.Held{}
		for _, k := range harness.HoldKinds() {
			h, err := k.Acquire(t.Context(), s, "x"+k.Name)
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			old[k.Name] = h
		}
		if o, ok := c.Node(owner).ShardAt(1).Owned(); ok {
			old["Ownership"] = harness.Held{Hold: o}
		}
		session := old["Session"].Hold.(*node.Session)
		for k := range c.Len() {
			c.Close(k)
		}
		began := time.Now()
		for name, write := range writes(t.Context(), 1) {
			harness.WantErr(t, name+" of a closed node", write(s), node.ErrClosed)
		}
		for name, h := range old {
			harness.WantErr(t, name+": check", h.Check(), node.ErrLost)
			if h.ReleaseCopy != nil {
				harness.WantErr(t, name+": release", h.Release(t.Context()), node.ErrLost)
			}
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("handles of closed nodes took %v, want no waiting", took)
		}

		fresh := nodetest.New(t, 3, nil)
		fresh.AwaitReady()
		n := fresh.Node(0).ShardAt(1)
		for name, h := range old {
			for l := harness.MustLock(t, n, "x"+name); l.Token() < h.Token(); l = harness.MustLock(t, n, "x"+name) {
				if err := l.Unlock(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			_, err := n.Guarded(h.Hold).Put(t.Context(), "k", nil, nil)
			harness.WantErr(t, "put guarded by an old "+name, err, node.ErrForeignCluster)
			_, err = fresh.Node(1).Shard("key").Guarded(h.Hold).Lock(t.Context(), "y", nil)
			harness.WantErr(t, "lock guarded by an old "+name, err, node.ErrForeignCluster)
		}
		_, err := n.In(session).Put(t.Context(), "k", nil, nil)
		harness.WantErr(t, "put in an old session", err, node.ErrInvalid)
		_, err = n.Get(t.Context(), "k")
		harness.WantErr(t, "get", err, node.ErrNotFound)
	})
}

// Nodes that disagree on a semaphore's size get an error, and a second Release frees no extra
// permit. A full semaphore that shrinks grants again only after enough holders have left.
//
// See https://github.com/apache/helix/pull/2515.
func TestSemaphore_NeverOverIssues(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		a, b := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
		wait := &node.LockOptions{Wait: 200 * time.Millisecond}
		var full []*node.Permit
		for n := range 3 {
			p, err := []*node.Shard{a, b}[n%2].Semaphore(ctx, "s", 3, nil)
			if err != nil {
				t.Fatalf("permit %d: %v", n, err)
			}
			full = append(full, p)
		}
		_, err := b.Semaphore(ctx, "s", 5, nil)
		harness.WantErr(t, "another number of permits", err, node.ErrConflict)
		for _, n := range []int{0, -1, 1<<20 + 1} {
			_, err := a.Semaphore(ctx, "other", n, nil)
			harness.WantErr(t, fmt.Sprint(n, " permits"), err, node.ErrInvalid)
			harness.WantErr(t, fmt.Sprint("set ", n, " permits"), a.SetPermits(ctx, "s", n), node.ErrInvalid)
		}
		if err := full[0].Release(ctx); err != nil {
			t.Fatal(err)
		}
		harness.WantErr(t, "second release", full[0].Release(ctx), node.ErrNotHeld)
		full[0], err = b.Semaphore(ctx, "s", 3, wait)
		if err != nil {
			t.Fatalf("the permit that was released: %v", err)
		}
		_, err = a.Semaphore(ctx, "s", 3, wait)
		harness.WantErr(t, "a fourth holder after a double release", err, node.ErrHeld)
		if err := a.SetPermits(ctx, "s", 1); err != nil {
			t.Fatal(err)
		}
		_, err = a.Semaphore(ctx, "s", 3, wait)
		harness.WantErr(t, "the former number", err, node.ErrConflict)
		for left := 3; left > 0; left-- {
			_, err := b.Semaphore(ctx, "s", 1, wait)
			harness.WantErr(t, fmt.Sprint("one permit, held by ", left), err, node.ErrHeld)
			if err := full[left-1].Release(ctx); err != nil {
				t.Fatal(err)
			}
		}
		last, err := b.Semaphore(ctx, "s", 1, wait)
		if err != nil {
			t.Fatalf("once all had left: %v", err)
		}
		_, err = a.Semaphore(ctx, "s", 1, wait)
		harness.WantErr(t, "a second holder", err, node.ErrHeld)
		if err := last.Release(ctx); err != nil {
			t.Error(err)
		}
	})
}

// Locks, elections, jobs, permits and records have separate namespaces. Putting or deleting records
// under their names, or under names that look internal, affects no hold and resets no counter.
//
// See https://github.com/hashicorp/consul-replicate/issues/18.
func TestHold_IsSeparateFromRecords(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		s, other := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
		holds := map[string]harness.Held{}
		var last node.Token
		for _, k := range harness.HoldKinds() {
			name := "x"
			if k.Name != "Leadership" && k.Name != "Run" { // those may have a lock's name
				name = "x" + k.Name
			}
			h, err := k.Acquire(ctx, s, name)
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			holds[k.Name], last = h, max(last, h.Token())
		}
		harness.MustLock(t, s, "x")
		names := []string{"x", "\x00x", "\x01", "\x02x", "\xff", "lock/x", "locks/x", "session/1", "claim", "applied", "counters", "0", "../x", "_oarlock/x"}
		for b := range 32 {
			names = append(names, string([]byte{byte(b)}), string([]byte{byte(b), 0, 0, 0, 1, 'x'}), string([]byte{0, 0, 0, 1, byte(b)}))
		}
		for _, k := range harness.HoldKinds() {
			names = append(names, "x"+k.Name)
		}
		for _, name := range names {
			if _, err := other.Put(ctx, name, []byte("overwritten"), nil); err != nil {
				t.Fatalf("put %q: %v", name, err)
			}
			if r, err := other.Get(ctx, name); err != nil || string(r.Value) != "overwritten" {
				t.Errorf("get %q: got %q, %v", name, r.Value, err)
			}
			if _, err := other.Delete(ctx, name); err != nil {
				t.Fatalf("delete %q: %v", name, err)
			}
			if _, err := other.CompareAndSwap(ctx, name, 0, nil, nil); err != nil {
				t.Errorf("swap %q: %v", name, err)
			}
		}
		for name, h := range holds {
			if _, err := s.Guarded(h.Hold).Put(ctx, "k", nil, nil); err != nil || h.Check() != nil {
				t.Errorf("%s: guarded put %v, check %v", name, err, h.Check())
			}
		}
		if l := harness.MustLock(t, s, "after"); l.Token() <= last {
			t.Errorf("token %d after %d", l.Token(), last)
		}
	})
}

// If a lock's holder hangs on a healthy node, the lock passes to the next waiter after MaxHold.
// Without MaxHold, Locks shows the hold's age and the waiters.
//
// See https://github.com/samcook/RedLock.net/issues/68.
func TestLock_HungHolder(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for _, at := range []int{c.AwaitOwner(1), harness.Others(c, c.AwaitOwner(1))[0]} {
			s, other := c.Node(at).ShardAt(1), c.Node(harness.Others(c, at)[0]).ShardAt(1)
			l, err := s.Lock(t.Context(), "bounded", &node.LockOptions{MaxHold: 5 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			c.Track("bounded", l)
			began := time.Now()
			next := make(chan *node.Lock, 1)
			go func() { next <- harness.MustLock(t, other, "bounded") }() // stops when it has the lock
			<-l.Done()
			if took := time.Since(began); took < 4*time.Second || took > 5*time.Second {
				t.Errorf("done after %v, want 5s", took)
			}
			n := <-next
			c.Track("bounded", n)
			if took := time.Since(began); took < 5*time.Second || took > 5200*time.Millisecond {
				t.Errorf("next grant after %v, want 5s and a round trip", took)
			}
			harness.WantErr(t, "check", l.Check(), node.ErrLost)
			harness.WantErr(t, "unlock", l.Unlock(t.Context()), node.ErrLost)
			if err := n.Check(); err != nil {
				t.Errorf("the next: %v", err)
			}
			if err := n.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		}
		s := c.Node(0).ShardAt(1)
		l := harness.MustLock(t, s, "unbounded")
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { // stops when cancelled
			_, err := c.Node(1).ShardAt(1).Lock(ctx, "unbounded", nil)
			harness.WantErr(t, "lock behind a hung holder", err, context.Canceled)
		})
		time.Sleep(time.Minute)
		for info, err := range s.Locks(t.Context(), "unbounded") {
			if err != nil || len(info.Holders) != 1 || info.Waiting != 1 {
				t.Fatalf("locks: got %+v, %v", info, err)
			}
			if h, w := info.Holders[0], info.Waiters[0]; h.Age < time.Minute || w.Age < 50*time.Second || h.Member.Name != c.Node(0).Name() || w.Member.Name != c.Node(1).Name() {
				t.Errorf("got %+v and %+v, want a minute's age at two nodes", h, w)
			}
		}
		cancel()
		wg.Wait()
		if err := l.Check(); err != nil {
			t.Error(err)
		}
	})
}

// A second Lock in the same session waits until its context ends, in any goroutine. TryLock names
// the holder, and Unlock releases only the caller's own hold. Locks shows a process that waits for
// itself as both holder and waiter.
//
// See https://github.com/etcd-io/etcd/pull/11391.
func TestLock_IsNotReentrant(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(harness.Others(c, c.AwaitOwner(1))[0])
		s := n.ShardAt(1)
		x, err := s.Session(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		for name, view := range map[string]*node.Shard{"Implicit": s, "Session": s.In(x)} {
			l := harness.MustLock(t, view, "l")
			_, err := view.TryLock(t.Context(), "l", nil)
			harness.WantErr(t, name+": try lock", err, node.ErrHeld)
			for _, part := range []string{`"l"`, n.Name(), fmt.Sprint(l.Token())} {
				if err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("%s: error %q does not name %s", name, err, part)
				}
			}
			_, err = view.Lock(harness.Within(t, time.Second), "l", nil)
			harness.WantErr(t, name+": lock again in one goroutine", err, context.DeadlineExceeded)
			if err == nil || !strings.Contains(err.Error(), n.Name()) {
				t.Errorf("%s: error %q does not say who held it", name, err)
			}
			second := make(chan *node.Lock, 1)
			go func() { second <- harness.MustLock(t, view, "l") }() // stops when it has the lock
			time.Sleep(time.Second)
			for info, err := range s.Locks(t.Context(), "l") {
				if err != nil || len(info.Holders) != 1 || len(info.Waiters) != 1 || info.Holders[0].Member.ID != n.ID() || info.Waiters[0].Member.ID != n.ID() {
					t.Errorf("%s: locks: got %+v, %v, want the node as holder and waiter", name, info, err)
				}
			}
			if err := l.Unlock(t.Context()); err != nil {
				t.Errorf("%s: unlock: %v", name, err)
			}
			next := <-second
			harness.WantErr(t, name+": unlock by the first again", l.Unlock(t.Context()), node.ErrNotHeld)
			if err := next.Check(); err != nil || next.Token() <= l.Token() {
				t.Errorf("%s: the second: token %d after %d, check %v", name, next.Token(), l.Token(), err)
			}
			_, err = view.TryLock(t.Context(), "l", nil)
			harness.WantErr(t, name+": the second holds it", err, node.ErrHeld)
			if err := next.Unlock(t.Context()); err != nil {
				t.Errorf("%s: unlock by the second: %v", name, err)
			}
		}
	})
}

// A waiter's error names the latest holder, not the holder at the start of the wait, because
// operators act on it.
//
// See https://github.com/etcd-io/etcd/pull/11391.
func TestLock_ErrorNamesLatestHolder(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		first := harness.MustLock(t, c.Node(0).ShardAt(1), "l")
		second := make(chan *node.Lock, 1)
		go func() { second <- harness.MustLock(t, c.Node(1).ShardAt(1), "l") }() // stops when it has the lock
		time.Sleep(time.Second)
		errs := make(chan error, 2)
		for _, o := range []*node.LockOptions{nil, {Wait: 18 * time.Second}} {
			go func() { // stops when it has waited long enough
				_, err := c.Node(2).ShardAt(1).Lock(harness.Within(t, 20*time.Second), "l", o)
				errs <- err
			}()
		}
		time.Sleep(time.Second)
		if err := first.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		next := <-second
		for range 2 {
			if err := <-errs; err == nil || !strings.Contains(err.Error(), c.Node(1).Name()) || !strings.Contains(err.Error(), fmt.Sprint("token ", next.Token())) {
				t.Errorf("got %v, want it to name %s and token %d", err, c.Node(1).Name(), next.Token())
			}
		}
		if err := next.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

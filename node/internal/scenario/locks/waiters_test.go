//go:build integration

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// queue lists the values of a lock's waiters in arrival order.
func queue(t *testing.T, s *node.Shard, name string) []string {
	t.Helper()
	for info, err := range s.Locks(harness.Within(t, 10*time.Second), name) {
		if err != nil {
			t.Fatalf("list locks: %v", err)
		}
		if info.Name != name {
			continue
		}
		if info.Waiting != len(info.Waiters) {
			t.Errorf("%d wait, and %d are listed", info.Waiting, len(info.Waiters))
		}
		var values []string
		for _, w := range info.Waiters {
			values = append(values, string(w.Value))
		}
		return values
	}
	return nil
}

// A waiter waits for a lock, with its own name as the value.
type waiter struct {
	name string
	at   int
	end  func() // makes it give up; nil: it stays, or goes with its node
	err  error
	lock *node.Lock
	done chan struct{}
}

// newWaiter creates the n-th waiter on a node and assigns it one kind of failure.
func newWaiter(t *testing.T, c *nodetest.Cluster, n, at int, fate string) *waiter {
	w := &waiter{name: fmt.Sprintf("%03d-%s", n, fate), at: at, done: make(chan struct{})}
	s := c.Node(at).ShardAt(1)
	ctx, cancel := context.WithCancel(t.Context())
	o := &node.LockOptions{Value: []byte(w.name)}
	switch fate {
	case "cancel":
		w.end = cancel
	case "deadline":
		ctx, cancel = context.WithTimeout(t.Context(), 20*time.Second)
	case "wait":
		o.Wait = 20 * time.Second
	case "session":
		x, err := s.Session(t.Context(), 10*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		s, w.end = s.In(x), func() {
			if err := x.Close(t.Context()); err != nil {
				t.Errorf("close session: %v", err)
			}
		}
	case "own": // with a session of its own
		o.TTL, w.end = 10*time.Second, cancel
	}
	go func() { // stops when the lock is granted or given up
		defer close(w.done)
		defer cancel()
		w.lock, w.err = s.Lock(ctx, "l", o)
	}()
	return w
}

// A hundred callers wait on all nodes, and most fail: the context or LockOptions.Wait ends, the
// session ends, the node is closed or killed, or the leader changes. Afterwards the queue holds
// exactly the live waiters, in arrival order. Each gets the lock within a round trip of the
// previous release.
//
// See https://github.com/etcd-io/etcd/issues/9715.
func TestLock_FailedWaitersLeaveTheQueue(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		for range 2 {
			c.Add(func(c *node.Config) { c.NoReplicas = true })
		}
		c.AwaitReady()
		const closed, killed = 3, 4
		owner := c.AwaitOwner(1)
		holder := c.Node(harness.Others(c, owner, closed, killed)[0]).ShardAt(1)
		first := harness.MustLock(t, holder, "l")
		fates := []string{"stays", "cancel", "deadline", "wait", "session", "own"}
		var all []*waiter
		for n := range 100 {
			w := newWaiter(t, c, n, n%c.Len(), fates[n/c.Len()%len(fates)])
			all = append(all, w)
			time.Sleep(20 * time.Millisecond)
			synctest.Wait()
		}
		var names []string
		for _, w := range all {
			names = append(names, w.name)
		}
		if got := queue(t, holder, "l"); !slices.Equal(got, names) {
			t.Fatalf("queue: got %v, want all in the order of arrival", got)
		}
		for _, w := range all {
			if w.end != nil && w.at < closed {
				w.end()
			}
		}
		c.Isolate(owner) // until another leads
		time.Sleep(4 * time.Second)
		c.Heal()
		c.AwaitReady()
		c.Close(closed)
		c.Kill(killed)
		time.Sleep(25 * time.Second) // deadlines, and the TTL of the killed node's sessions
		var live []*waiter
		names = nil
		for _, w := range all {
			if strings.HasSuffix(w.name, "stays") && w.at < closed {
				live, names = append(live, w), append(names, w.name)
				continue
			}
			<-w.done
			want := map[string]error{"cancel": context.Canceled, "deadline": context.DeadlineExceeded, "wait": node.ErrHeld, "session": node.ErrLost, "own": context.Canceled}
			switch fate := w.name[4:]; {
			case w.at >= closed:
				harness.WantErr(t, w.name+" at a node that ended", w.err, node.ErrClosed)
			case !errors.Is(w.err, want[fate]):
				t.Errorf("%s: got %v, want %v", w.name, w.err, want[fate])
			}
		}
		if got := queue(t, holder, "l"); !slices.Equal(got, names) {
			t.Fatalf("queue: got %v, want the living: %v", got, names)
		}
		if len(live) < 10 {
			t.Fatalf("%d live: the test needs more", len(live))
		}
		l := first
		for _, w := range live {
			if err := l.Unlock(t.Context()); err != nil {
				t.Fatalf("unlock before %s: %v", w.name, err)
			}
			time.Sleep(10 * time.Millisecond)
			select {
			case <-w.done:
			default:
				t.Fatalf("%s does not have the lock a round trip after it was free", w.name)
			}
			if w.err != nil {
				t.Fatalf("%s: %v", w.name, w.err)
			}
			c.Track("l", w.lock)
			l = w.lock
		}
		if err := l.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Fifty callers wait for a minute without any proposal, and poll the owner only as often as needed
// to confirm that it is still the owner. Waiters from all nodes and goroutines share one queue, in
// arrival order.
func TestShard_Lock_WaitingIsQuietAndFair(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		l := harness.MustLock(t, c.Node(owner).ShardAt(1), "l")
		stats := func() (proposals, requests uint64) {
			for _, n := range c.Nodes() {
				s := n.Stats()
				proposals, requests = proposals+s.Proposals, requests+s.RequestsSent
			}
			return proposals, requests
		}
		time.Sleep(time.Second)
		during := harness.UnderRace(time.Minute, 15*time.Second)
		p0, r0 := stats()
		time.Sleep(during)
		p1, r1 := stats()
		const count = 50
		order := make(chan int, count)
		var wg sync.WaitGroup
		for n := range count {
			s := c.Node(n % 3).ShardAt(1)
			wg.Go(func() { // stops when it had the lock
				l, err := s.Lock(t.Context(), "l", nil)
				order <- n
				if err != nil {
					t.Errorf("waiter %d: %v", n, err)
					return
				}
				if err := l.Unlock(t.Context()); err != nil {
					t.Errorf("waiter %d: unlock: %v", n, err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		p2, r2 := stats()
		time.Sleep(during)
		p3, r3 := stats()
		if more := p3 - p2; more > p1-p0+5 {
			t.Errorf("entries proposed in %v: got %d while %d wait, %d while none does", during, more, count, p1-p0)
		}
		if more := int(r3-r2) - int(r1-r0); more > count*(int(during/(5*time.Second))+1) {
			t.Errorf("requests in %v because %d wait: got %d, want at most one in 5 s each", during, count, more)
		}
		if err := l.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		for want := range count {
			if got := <-order; got != want {
				t.Fatalf("granted to waiter %d, want %d", got, want)
			}
		}
		wg.Wait()
	})
}

// Thousands of goroutines waiting for a lock do not delay their node's other requests to the owner.
func TestShard_Lock_ManyWaitersHoldUpNothingElse(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		n := c.Node(harness.Others(c, owner)[0])
		harness.MustLock(t, c.Node(owner).ShardAt(1), "l")
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range harness.UnderRace(4500, 500) { // more than a connection took once
			wg.Go(func() { // stops with ctx
				if _, err := n.ShardAt(1).Lock(ctx, "l", nil); err == nil {
					t.Error("got the lock, which another holds")
				}
			})
		}
		time.Sleep(2 * time.Second)
		began := time.Now()
		harness.MustPut(t, n.ShardAt(1), "k", "v")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("a write beside the waiters took %v", took)
		}
		cancel()
		wg.Wait()
	})
}

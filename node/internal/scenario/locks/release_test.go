//go:build integration

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// patientSessions makes sessions outlast the test, and calls time out after a second.
func patientSessions(_ int, c *node.Config) {
	c.SessionTTL, c.RequestTimeout = 2*time.Minute, time.Second
}

// A run is released however RunOnce ended, although its node and session live on: ctx ended while
// fn ran, the completion or release found no quorum, or fn panicked. The next caller runs the job
// or finds it completed.
//
// See https://github.com/apache/curator/issues/1193.
func TestShard_RunOnce_LeavesNothing(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: patientSessions}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s, other := c.Node(i).ShardAt(1), c.Node(owner).ShardAt(1)
		harness.MustPut(t, s, "warm", "up")
		for name, tt := range map[string]struct {
			fn   func(cancel context.CancelFunc) error
			want error
		}{
			"NoRecord":  {func(context.CancelFunc) error { c.Isolate(i); return nil }, node.ErrUnknown},
			"Cancelled": {func(cancel context.CancelFunc) error { c.Isolate(i); cancel(); return nil }, node.ErrUnknown},
			"NoRelease": {func(context.CancelFunc) error { c.Isolate(i); return harness.ErrGivenUp }, harness.ErrGivenUp},
			"Panic":     {func(context.CancelFunc) error { c.Isolate(i); panic("planted") }, nil},
		} {
			func() {
				defer func() {
					if r := recover(); name == "Panic" != (r != nil) {
						t.Errorf("%s: recovered %v", name, r)
					}
				}()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				_, err := s.RunOnce(ctx, name, nil, func(context.Context, *node.Run) ([]byte, error) { return nil, tt.fn(cancel) })
				if err == nil || tt.want != nil && !errors.Is(err, tt.want) {
					t.Errorf("%s: got %v, want %v", name, err, tt.want)
				}
			}()
			c.Heal()
			_, err := other.RunOnce(harness.Within(t, 5*time.Second), name, nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
			if err != nil && !(errors.Is(tt.want, node.ErrUnknown) && errors.Is(err, node.ErrAlreadyDone)) {
				t.Errorf("%s: the next run: %v", name, err)
			}
		}
	})
}

// A leadership that Lead could not release is released later, although its node and session live
// on. Lead then leads again and does not wait behind itself.
//
// See https://github.com/apache/curator/issues/1193.
func TestShard_Lead_LeavesNothing(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: patientSessions}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		runs := 0
		done := make(chan error, 1)
		go func() { // stops when fn returned nil
			done <- c.Node(i).ShardAt(1).Lead(t.Context(), "e", func(context.Context, *node.Leadership) error {
				runs++
				if runs == 1 {
					c.Isolate(i)
					return harness.ErrGivenUp
				}
				return nil
			})
		}()
		time.Sleep(5 * time.Second)
		c.Heal()
		select {
		case err := <-done:
			if err != nil || runs != 2 {
				t.Errorf("lead: got %v after %d runs, want nil after 2", err, runs)
			}
		case <-time.After(30 * time.Second):
			t.Error("lead waits behind its own former leadership")
		}
	})
}

// A lock is freed after MaxHold even if its holder could not acknowledge the grant and its session
// lives on.
func TestLockOptions_MaxHold_OwnerNeverHeard(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: patientSessions}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(i).ShardAt(1)
		l, err := s.Lock(t.Context(), "x", &node.LockOptions{MaxHold: 3 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		c.Track("x", l)
		c.Isolate(i) // at the instant of the grant: nothing was sent yet
		time.Sleep(10 * time.Second)
		harness.WantErr(t, "check after MaxHold", l.Check(), node.ErrLost)
		c.Heal()
		next, err := c.Node(owner).ShardAt(1).Lock(harness.Within(t, 5*time.Second), "x", nil)
		if err != nil {
			t.Fatalf("lock after MaxHold: %v", err)
		}
		c.Track("x", next)
		time.Sleep(time.Second)
		if got := harness.Inspect(c.Node(i)).SessionGrants(1); got != 0 {
			t.Errorf("grants at the former holder's session: got %d, want 0", got)
		}
	})
}

// A hold that was released by force leaves nothing in its session, even if it is never unlocked.
func TestShard_ForceRelease_LeaksNothing(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		s := c.Node(i).ShardAt(1)
		keep := harness.MustLock(t, s, "keep")
		for n := range 20 {
			l, err := s.Lock(t.Context(), "x", &node.LockOptions{MaxHold: time.Duration(n%2) * 50 * time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			if n%2 == 0 {
				if err := s.ForceRelease(t.Context(), "x", l.Token()); err != nil {
					t.Fatal(err)
				}
			}
			<-l.Done()
		}
		time.Sleep(time.Second)
		if got := harness.Inspect(c.Node(i)).SessionGrants(1); got != 1 || keep.Check() != nil {
			t.Errorf("grants at the session: got %d, want 1, which is held: %v", got, keep.Check())
		}
	})
}

// If a lock was released by force and the notice has not arrived yet, Unlock returns ErrLost, not
// nil. The holder's work may have overlapped with another holder's.
func TestLock_Unlock_TakenAwayUnheard(t *testing.T) {
	for name, o := range map[string]*node.LockOptions{"NodesSession": nil, "OwnSession": {TTL: time.Minute}} {
		t.Run(name, func(t *testing.T) { unlockTakenAwayUnheard(t, o) })
	}
}

func unlockTakenAwayUnheard(t *testing.T, o *node.LockOptions) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		k := harness.Others(c, owner, i)[0]
		l, err := c.Node(i).ShardAt(1).Lock(t.Context(), "x", o)
		if err != nil {
			t.Fatal(err)
		}
		c.Drop(owner, i) // its calls go by the third node, but for those that wait already
		if err := c.Node(k).ShardAt(1).ForceRelease(t.Context(), "x", l.Token()); err != nil {
			t.Fatal(err)
		}
		next := harness.MustLock(t, c.Node(k).ShardAt(1), "x")
		if err := l.Check(); err != nil {
			t.Fatalf("the holder has heard: %v: the test tests nothing", err)
		}
		harness.WantErr(t, "unlock", l.Unlock(harness.Within(t, 10*time.Second)), node.ErrLost)
		harness.WantErr(t, "unlock again", l.Unlock(t.Context()), node.ErrNotHeld)
		if err := next.Check(); err != nil {
			t.Errorf("the next holder: %v", err)
		}
	})
}

// A Transfer that names no node is rejected, and the leader stays.
func TestLeadership_Transfer_Invalid(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		l, err := s.Campaign(t.Context(), "e", nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, to := range []string{"", string(make([]byte, 256)), "\xff"} {
			harness.WantErr(t, fmt.Sprintf("transfer to %.5q", to), l.Transfer(harness.Within(t, time.Second), to), node.ErrInvalid)
		}
		if err := l.Check(); err != nil {
			t.Errorf("check after it: %v", err)
		}
		if err := l.Resign(t.Context()); err != nil {
			t.Errorf("resign: %v", err)
		}
	})
}

// Holds end with their explicit session, not with the implicit one. After Close, which releases
// them all, Check, Done, Context and release report ErrNotHeld; after a loss they report ErrLost.
// New and waiting calls through the view are refused.
//
// See https://github.com/etcd-io/etcd/issues/5571.
func TestShard_In_EndsWithItsSession(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(5 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		s, other := c.Node(i).ShardAt(1), c.Node(c.AwaitOwner(1)).ShardAt(1)
		for _, lose := range []bool{false, true} {
			want := node.ErrNotHeld
			if lose {
				want = node.ErrLost
			}
			x, err := s.Session(t.Context(), 2*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			view := s.In(x)
			holds := map[string]harness.Held{}
			for _, k := range harness.HoldKinds() {
				if k.Name == "OwnSession" || k.Name == "Session" {
					continue
				}
				holds[k.Name], err = k.Acquire(t.Context(), view, k.Name)
				if err != nil {
					t.Fatalf("%s: %v", k.Name, err)
				}
			}
			implicit := harness.MustLock(t, s, "implicit")
			harness.MustLock(t, other, fmt.Sprint("elsewhere", lose))
			waits := make(chan error, 1)
			go func() { // stops with the session
				_, err := view.Lock(t.Context(), fmt.Sprint("elsewhere", lose), nil)
				waits <- err
			}()
			time.Sleep(time.Second)
			if lose {
				c.Isolate(i)
				<-x.Done()
				time.Sleep(200 * time.Millisecond) // Done comes a little early
				c.Heal()
			} else if err := x.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			harness.WantErr(t, "a call that waits", <-waits, node.ErrLost)
			for name, h := range holds {
				harness.WantErr(t, name+": check", h.Check(), want)
				if cause := context.Cause(h.Context(t.Context())); !harness.IsDone(h) || !errors.Is(cause, want) {
					t.Errorf("%s: done %v, cause %v, want %v", name, harness.IsDone(h), cause, want)
				}
				if h.ReleaseCopy != nil {
					harness.WantErr(t, name+": release with its own context", h.Release(h.Context(t.Context())), want)
					harness.WantErr(t, name+": release", h.Release(t.Context()), want)
				} else if err := h.Release(t.Context()); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if err := implicit.Unlock(t.Context()); err != nil {
				t.Errorf("the hold on the implicit session: %v", err)
			}
			_, err = view.Put(t.Context(), "k", nil, nil)
			harness.WantErr(t, "put through the view", err, node.ErrLost)
			_, err = view.TryLock(t.Context(), "y", nil)
			harness.WantErr(t, "lock through the view", err, node.ErrLost)
			harness.WantErr(t, "lead through the view", view.Lead(t.Context(), "e", func(context.Context, *node.Leadership) error { return nil }), node.ErrLost)
			for _, k := range harness.HoldKinds() {
				if _, ok := holds[k.Name]; ok && k.Name != "TryLock" {
					h, err := k.Acquire(harness.Within(t, 5*time.Second), other, k.Name)
					if err != nil {
						t.Errorf("%s after the session: %v", k.Name, err)
					} else if err := h.Release(t.Context()); err != nil {
						t.Errorf("%s: release: %v", k.Name, err)
					}
				}
			}
		}
		x, err := s.Session(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.In(x).Lock(t.Context(), "y", &node.LockOptions{TTL: time.Second})
		harness.WantErr(t, "a session of its own in the view of another", err, node.ErrInvalid)
		_, err = other.In(x).Put(t.Context(), "k", nil, nil)
		harness.WantErr(t, "a session of another node", err, node.ErrInvalid)
	})
}

// A Raft leader starts to shut down while it waits for the previous owner's lease. It returns
// leadership in time for the previous owner to stay.
func TestShutdown_LeaderThatWaitsToClaim(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		o := h.MustOwn(owner)
		next := harness.Others(h.Cluster, owner)[0]
		h.Transfer(owner, next)
		h.Shutdown(next)
		if err := o.Check(); err != nil {
			t.Errorf("the owner that lost the leadership for a moment: %v, want it to own on", err)
		}
	})
}

// Close does not wait for the callbacks that a concurrent Shutdown waits for.
func TestClose_DuringShutdown(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		leads, end := make(chan struct{}), make(chan struct{})
		defer close(end)
		go func() { // stops with the test
			_ = n.ShardAt(1).Lead(t.Context(), "e", func(context.Context, *node.Leadership) error {
				close(leads)
				<-end
				return nil
			})
		}()
		<-leads
		down := make(chan error, 1)
		go func() { down <- n.Shutdown(context.Background()) }() // stops when the node is closed
		time.Sleep(time.Second)
		began := time.Now()
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("close took %v, want less than the callbacks get", took)
		}
		<-down
	})
}

// The function passed to Update may close the node.
func TestShard_Update_Closes(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		_, err := n.ShardAt(1).Update(t.Context(), "k", func([]byte) ([]byte, error) { return nil, n.Close() })
		harness.WantErr(t, "update by a function that closes the node", err, node.ErrClosed)
	})
}

// A lock that is released while its shard has no owner counts as released, so its Grace does not
// apply. This holds for Unlock and for closing the session.
func TestLockOptions_Grace_GivenBackDuringAFailover(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node(harness.AddClient(c)).ShardAt(1)
		l, err := s.Lock(t.Context(), "own", &node.LockOptions{TTL: time.Second, Grace: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		x, err := s.Session(t.Context(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.In(x).Lock(t.Context(), "shared", &node.LockOptions{Grace: time.Hour}); err != nil {
			t.Fatal(err)
		}
		c.Kill(owner)
		short := harness.Within(t, 100*time.Millisecond)
		if err := errors.Join(l.Unlock(short), x.Close(short)); err == nil {
			t.Fatal("both releases were answered: this test shows nothing")
		}
		for _, name := range []string{"own", "shared"} {
			if _, err := s.Lock(harness.Within(t, 20*time.Second), name, nil); err != nil {
				t.Errorf("lock %q after its release: %v", name, err)
			}
		}
		c.Restart(owner)
	})
}

// Grace does not apply to a released lock even if the shard has no quorum for longer than the
// session's TTL.
func TestLockOptions_Grace_GivenBackDuringAnOutage(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node(harness.AddClient(c)).ShardAt(1)
		other := harness.MustLock(t, s, "other")
		names := []string{"plain", "ends"} // the release of the second one waits until the session has ended
		locks := map[string]*node.Lock{}
		for _, name := range names {
			l, err := s.Lock(t.Context(), name, &node.LockOptions{Grace: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			locks[name] = l
		}
		c.Kill(owner)
		c.Kill((owner + 1) % 3)
		for _, name := range names {
			ctx := harness.Within(t, 100*time.Millisecond)
			if name == "ends" {
				ctx = other.Context(t.Context()) // ends with the session of both
			}
			if err := locks[name].Unlock(ctx); err == nil {
				t.Fatalf("the release of %q was answered: this test shows nothing", name)
			}
		}
		time.Sleep(time.Minute)
		c.Restart(owner)
		c.Restart((owner + 1) % 3)
		for _, name := range names {
			if _, err := s.Lock(harness.Within(t, 20*time.Second), name, nil); err != nil {
				t.Errorf("lock %q after its release: %v", name, err)
			}
		}
	})
}

// If a session ends before the reply with its grant arrives, nobody held the lock, so its Grace
// does not apply.
func TestLockOptions_Grace_GrantedUnheard(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner, i := c.AwaitOwner(1), harness.AddClient(c)
		s := c.Node(i).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		c.PartitionOneWay(owner, i)
		got := make(chan error, 1)
		go func() { // stops when it is granted
			_, err := s.Lock(harness.Within(t, time.Minute), "l", &node.LockOptions{Grace: time.Hour})
			got <- err
		}()
		time.Sleep(300 * time.Millisecond)
		c.Kill(owner)
		c.Kill((owner + 1) % 3)
		time.Sleep(10 * time.Second)
		c.Heal()
		c.Restart(owner)
		c.Restart((owner + 1) % 3)
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

// A waiter that dies never held the lock, even if it was granted before its session expired, so its
// Grace does not apply. A waiter that was told of the grant did hold it.
func TestLockOptions_Grace_WaiterDies(t *testing.T) {
	for _, told := range []bool{false, true} {
		t.Run(fmt.Sprintf("Told=%v", told), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				owner, i := c.AwaitOwner(1), harness.AddClient(c)
				s := c.Node(owner).ShardAt(1)
				l := harness.MustLock(t, s, "l")
				unlock := func() {
					if err := l.Unlock(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				waits := make(chan error, 1)
				go func() { // stops when it is granted, or with its node
					_, err := c.Node(i).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{Grace: time.Hour})
					waits <- err
				}()
				time.Sleep(time.Second)
				if told {
					unlock()
					if err := <-waits; err != nil {
						t.Fatal(err)
					}
				}
				c.Kill(i)
				if !told {
					unlock()
				}
				c.Restart(i) // which ends what it had at once
				_, err := s.Lock(harness.Within(t, 10*time.Second), "l", nil)
				if got := err != nil; got != told {
					t.Errorf("lock: %v, want one only if nobody was told of the last grant", err)
				}
			})
		})
	}
}

// A Lock call whose TTL is shorter than a failover keeps waiting like any other.
func TestShard_Lock_ShortTTLDuringAFailover(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node(harness.AddClient(c)).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		c.Kill(owner)
		harness.LockFor(t, s, "l", time.Second)
		c.Restart(owner)
	})
}

// The function that validates a Live value may close the node.
func TestTyped_Live_Closes(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		written, closed := make(chan struct{}), make(chan error, 1)
		x := node.Typed[int]{Shard: n.ShardAt(1), Validate: func(i int) error {
			if i == 2 {
				<-written // a watch may hear of a write before its caller, whom Close would leave with ErrUnknown
				closed <- n.Close()
			}
			return nil
		}}
		if _, err := x.Live(t.Context(), "k", 1); err != nil {
			t.Fatal(err)
		}
		harness.MustPut(t, n.ShardAt(1), "k", "2")
		close(written)
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}

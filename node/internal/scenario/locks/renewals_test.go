//go:build integration

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// stopMajority pauses the two nodes that do not own the shard, so that nothing commits, and resumes
// them after d.
func stopMajority(c *nodetest.Cluster, owner int, d time.Duration) {
	for _, i := range []int{(owner + 1) % 3, (owner + 2) % 3} {
		c.Pause(i)
		defer c.Resume(i)
	}
	time.Sleep(d)
}

// A session survives failed first renewals, whatever the cause, if the shard recovers within the
// TTL. The node can open new sessions, and the failures are counted.
//
// See https://github.com/etcd-io/etcd/issues/8618.
func TestRenewal_FirstAttemptsFail(t *testing.T) {
	const ttl = 8 * time.Second
	for _, tt := range []struct {
		name string
		fail func(c *nodetest.Cluster, owner, holder int)
	}{
		{"Unanswered", func(c *nodetest.Cluster, _, holder int) {
			c.Isolate(holder)
			time.Sleep(ttl / 2)
			c.Heal()
		}},
		{"AnswersLost", func(c *nodetest.Cluster, _, holder int) {
			for _, i := range harness.Others(c, holder) {
				c.PartitionOneWay(i, holder)
			}
			time.Sleep(ttl / 2)
			c.Heal()
		}},
		{"Rejected", func(c *nodetest.Cluster, _, holder int) {
			for _, i := range harness.Others(c, holder) {
				c.Reject(i, holder)
			}
			time.Sleep(ttl / 2)
			c.Heal()
		}},
		{"NotCommitted", func(c *nodetest.Cluster, owner, _ int) { stopMajority(c, owner, ttl/2) }},
		{"OwnerGone", func(c *nodetest.Cluster, owner, _ int) {
			c.Kill(owner)
			time.Sleep(ttl / 2)
			c.Restart(owner)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				holder := harness.AddClient(c)
				owner := c.AwaitOwner(1)
				s := c.Node(holder).ShardAt(1)
				l := harness.LockFor(t, s, "l", ttl)
				tt.fail(c, owner, holder)
				time.Sleep(2 * ttl)
				if err := l.Check(); err != nil || harness.IsDone(l) {
					t.Errorf("lock after renewals failed for half its TTL: %v, done %v", err, harness.IsDone(l))
				}
				failed := func(st node.Stats) bool { // a new owner may be there before the next renewal is due
					return st.RenewalsFailed > 0 || tt.name == "OwnerGone"
				}
				if st := c.Node(holder).Stats(); !failed(st) || st.HoldsLost != 0 {
					t.Errorf("got %+v, want failed renewals and no loss", st.SessionStats)
				}
				if err := harness.LockFor(t, s, "new", ttl).Unlock(t.Context()); err != nil {
					t.Errorf("unlock: %v", err)
				}
			})
		})
	}
}

// No lock is lost if commits stop for less than the TTL minus a renewal interval. After a longer
// outage all locks are lost, and each holder learns that from its own clock within its TTL.
//
// See https://github.com/hashicorp/consul/pull/912.
func TestRenewal_DuringQuorumLoss(t *testing.T) {
	const ttl, count = 12 * time.Second, 20 // long enough for elections in a row that nobody wins
	for _, tt := range []struct {
		name   string
		outage time.Duration
		lost   bool
	}{{"Short", 2 * time.Second, false}, {"Long", 2 * ttl, true}} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				holder := harness.AddClient(c)
				n := c.Node(holder)
				var locks []*node.Lock
				for i := range count {
					locks = append(locks, harness.LockFor(t, n.ShardAt(1), fmt.Sprint("l", i), ttl))
					c.Track(fmt.Sprint("l", i), locks[i])
				}
				time.Sleep(2 * ttl)
				began := time.Now()
				told := make(chan time.Duration, count)
				for _, l := range locks {
					go func() { // stops when the lock is lost, or given back at the end
						<-l.Done()
						told <- time.Since(began)
					}()
				}
				stopMajority(c, c.AwaitOwner(1), tt.outage)
				time.Sleep(3 * ttl)
				want := uint64(0)
				if tt.lost {
					want = count
				}
				if st := n.Stats(); st.HoldsLost != want || st.SessionsLost != want {
					t.Errorf("lost: got %d holds, %d sessions, want %d", st.HoldsLost, st.SessionsLost, want)
				}
				for i, l := range locks {
					if err := l.Check(); tt.lost != errors.Is(err, node.ErrLost) {
						t.Errorf("lock %d: %v", i, err)
					}
					if tt.lost {
						if d := <-told; d > ttl+harness.OwnerLease { // so long its owner renewed it, with a lease that was good
							t.Errorf("told after %v, want at most %v", d, ttl+harness.OwnerLease)
						}
					} else if err := l.Unlock(t.Context()); err != nil {
						t.Errorf("unlock: %v", err)
					}
				}
			})
		})
	}
}

// A lock that is lost and reacquired in the same process is renewed like the first, every time.
// Nothing of the lost hold remains.
//
// See https://github.com/redisson/redisson/issues/2515.
func TestRenewal_AfterReacquiring(t *testing.T) {
	const ttl = 2 * time.Second
	for _, own := range []bool{false, true} {
		t.Run(fmt.Sprintf("OwnSession=%v", own), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
				holder := harness.AddClient(c)
				n := c.Node(holder)
				o := &node.LockOptions{}
				if own {
					o.TTL = ttl
				}
				for round := range harness.Scale(5, 20) {
					l, err := n.ShardAt(1).Lock(harness.Within(t, time.Minute), "l", o)
					if err != nil {
						t.Fatalf("round %d: lock: %v", round, err)
					}
					c.Track("l", l)
					time.Sleep(3 * ttl)
					if err := l.Check(); err != nil {
						t.Fatalf("round %d: not renewed: %v", round, err)
					}
					c.Isolate(holder)
					harness.WantLost(t, "lock", l, time.Now(), ttl)
					c.Heal()
					synctest.Wait() // Done comes before what is counted
					if st := n.Stats(); st.Sessions != 0 || st.Holds != 0 || st.HoldsLost != uint64(round+1) {
						t.Fatalf("round %d: after the loss: got %+v, want nothing left", round, st.SessionStats)
					}
				}
			})
		})
	}
}

// A lost handle never becomes valid again, whoever held the lock meanwhile, and calls through it or
// its session change nothing. The same name can be locked again on the same shard, with a larger
// token.
//
// See https://github.com/hashicorp/consul/issues/4902.
func TestHold_LossIsFinal(t *testing.T) {
	const ttl = 2 * time.Second
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		holder := harness.AddClient(c)
		s, b := c.Node(holder).ShardAt(1), c.Node(c.AwaitOwner(1)).ShardAt(1)
		x, err := s.Session(t.Context(), ttl)
		if err != nil {
			t.Fatal(err)
		}
		old, err := s.In(x).Lock(t.Context(), "l", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Track("l", old)
		c.Isolate(holder)
		harness.WantLost(t, "lock", old, time.Now(), ttl)
		between := harness.MustLock(t, b, "l") // expired at the owner, held by another, and given back
		c.Track("l", between)
		if err := between.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Heal()
		next := harness.MustLock(t, s, "l")
		c.Track("l", next)
		if old.Token() >= between.Token() || between.Token() >= next.Token() {
			t.Errorf("tokens: got %d, %d, %d, want them to rise", old.Token(), between.Token(), next.Token())
		}
		time.Sleep(2 * ttl)
		for what, err := range map[string]error{
			"check": old.Check(), "unlock": old.Unlock(t.Context()), "check session": x.Check(), "close session": x.Close(t.Context()),
		} {
			harness.WantErr(t, what+" of the lost one", err, node.ErrLost)
		}
		_, err = s.In(x).Lock(t.Context(), "m", nil)
		harness.WantErr(t, "lock in the lost session", err, node.ErrLost)
		_, err = s.In(x).Put(t.Context(), "k", nil, nil)
		harness.WantErr(t, "put in the lost session", err, node.ErrLost)
		_, err = s.Guarded(old).Put(t.Context(), "k", nil, nil)
		harness.WantErr(t, "put guarded by the lost lock", err, node.ErrFenced)
		if err := next.Check(); err != nil {
			t.Errorf("check of the next: %v", err)
		}
		_, err = b.TryLock(t.Context(), "l", nil)
		harness.WantErr(t, "try lock elsewhere", err, node.ErrHeld)
	})
}

// An accepted renewal whose reply arrives after the deadline revives nothing. The leadership stays
// lost, and the next campaign gets a new token.
//
// See https://github.com/kubernetes/kubernetes/issues/44887.
func TestRenewal_LateReplyRevivesNothing(t *testing.T) {
	const ttl = 3 * time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
		holder := harness.AddClient(c)
		s := c.Node(holder).ShardAt(1)
		l, err := s.Campaign(t.Context(), "e", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Track("e", l)
		l2 := harness.MustLock(t, s, "l")
		c.Track("l", l2)
		time.Sleep(ttl)
		for _, i := range harness.Others(c, holder) {
			c.Delay(i, holder, ttl*3/4, 0) // there and back it takes longer than the TTL
		}
		ctx := l.Context(t.Context())
		harness.WantLost(t, "leadership", l, time.Now(), ttl)
		if got := context.Cause(ctx); !errors.Is(got, node.ErrLost) {
			t.Errorf("cause: got %v, want ErrLost", got)
		}
		for range 40 { // answers to renewals that were sent in time come in
			time.Sleep(ttl / 10)
			if l.Check() == nil || l2.Check() == nil || !harness.IsDone(l) || !harness.IsDone(l2) {
				t.Fatalf("checks after the loss: %v, %v", l.Check(), l2.Check())
			}
		}
		c.Heal()
		next, err := s.Campaign(harness.Within(t, time.Minute), "e", nil)
		if err != nil || next.Token() <= l.Token() {
			t.Fatalf("next campaign: %v, token %d after %d", err, next.Token(), l.Token())
		}
		c.Track("e", next)
		time.Sleep(ttl)
	})
}

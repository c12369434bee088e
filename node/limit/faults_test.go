package limit_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
)

// handOver moves the shard to the next node.
func handOver(c *nodetest.Cluster) {
	from := c.AwaitOwner(1)
	env.InspectorOf(c.Node(from)).HandOver(1, c.Node((from+1)%client).ID())
	c.AwaitOwnedBy(1, (from+1)%client)
}

// A rollout under load fails no call, and the bucket accounts for every token that was granted.
func TestLimiter_Rollout(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		const burst = 1 << 30
		l := limiter(t, c.Node(client), hourly(burst), &limit.Options{Strict: true})
		handOver(c) // A handover without buckets is no crash either.
		var granted atomic.Int64
		for range 3 {
			var stop atomic.Bool
			var wg sync.WaitGroup
			for range 4 {
				wg.Go(func() {
					for ; !stop.Load(); granted.Add(1) {
						if r, err := l.Allow(t.Context(), "acme", 1); !r.Allowed {
							t.Errorf("got %+v, %v", r, err)
							return
						}
					}
				})
			}
			time.Sleep(20 * time.Millisecond)
			time.AfterFunc(100*time.Millisecond, func() { stop.Store(true) })
			owner := c.AwaitOwner(1)
			c.Shutdown(owner)
			wg.Wait()
			c.Restart(owner)
			c.AwaitReady()
		}
		wantAllow(t, l, "acme", 0, true, burst-int(granted.Load()))
	})
}

// A crash grants one more burst, or empties the buckets of a strict limiter. Neither the copy from an
// earlier handover nor a later handover undoes that.
func TestLimiter_Crash(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		loose := limiter(t, c.Node(client), hourly(5), nil)
		strict := limiter(t, c.Node(client), hourly(5), &limit.Options{Strict: true})
		wantAllow(t, strict, "strict", 1, true, 4)
		handOver(c)
		wantAllow(t, strict, "strict", 4, true, 0)
		wantAllow(t, loose, "loose", 5, true, 0)
		owner := c.Owner(1)
		c.Kill(owner)
		c.AwaitOwner(1)
		wantAllow(t, loose, "loose", 5, true, 0)
		wantAllow(t, strict, "strict", 1, false, 0)
		c.Restart(owner)
		c.AwaitReady()
		c.Shutdown(c.AwaitOwner(1))
		wantAllow(t, loose, "loose", 1, false, 0)
		if r := wantAllow(t, strict, "unused", 1, false, 0); r.RetryAfter < 59*time.Minute || r.RetryAfter > time.Hour {
			t.Errorf("got RetryAfter %v, want an hour from the crash", r.RetryAfter)
		}
	})
}

// Without an owner Allow fails or falls back, soon at once and with little traffic, and Wait waits.
func TestLimiter_NoOwner(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		n, owner := c.Node(client), c.Node(c.Owner(1))
		l, fallback := limiter(t, n, hourly(9), nil), limiter(t, n, hourly(9), &limit.Options{Fallback: hourly(2)})
		wantAllow(t, l, "acme", 1, true, 8)
		c.Partition([]int{0}, []int{1}, []int{2})
		began, sent := time.Now(), n.Stats().RequestsSent
		for range 1000 {
			if _, err := l.Allow(t.Context(), "acme", 1); !errors.Is(err, node.ErrNoQuorum) {
				t.Fatalf("got %v, want ErrNoQuorum", err)
			}
		}
		if took, sent := time.Since(began), n.Stats().RequestsSent-sent; took != 500*time.Millisecond || sent > 20 {
			t.Errorf("the calls took %v and %d requests, want 500ms and a few", took, sent)
		}
		if !wantAllow(t, fallback, "acme", 2, true, 0).Fallback || !wantAllow(t, fallback, "acme", 1, false, 0).Fallback {
			t.Error("Result.Fallback is not set")
		}
		c.Await("the lease expires", func() bool { return c.Owner(1) < 0 })
		if _, err := limiter(t, owner, hourly(9), nil).Allow(t.Context(), "acme", 1); !errors.Is(err, node.ErrNoQuorum) {
			t.Errorf("on the former owner: got %v, want ErrNoQuorum", err)
		}
		time.AfterFunc(time.Second, c.Heal)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := l.Wait(ctx, "later", 1); err != nil {
			t.Fatal(err)
		}
		wantAllow(t, fallback, "later", 1, true, 7)
	})
}

// A node that cannot reach the owner uses another replica, even if every call has a short deadline.
func TestLimiter_Relay(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		l := limiter(t, c.Node(client), hourly(9), nil)
		wantAllow(t, l, "acme", 1, true, 8)
		c.Drop(client, c.Owner(1))
		for range 30 {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			l.Allow(ctx, "other", 0)
			<-ctx.Done()
			cancel()
		}
		for i := range 3 {
			wantAllow(t, l, "acme", 1, true, 7-i)
			time.Sleep(time.Second)
		}
	})
}

// A handover to any replica does not keep the buckets frozen for a replica that has stopped.
func TestLimiter_HandOverBesideStoppedReplica(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.Owner(1)
		wantAllow(t, limiter(t, c.Node(owner), hourly(9), nil), "acme", 1, true, 8)
		held, _ := c.Node(owner).Shard("acme").Owned()
		c.Pause((owner + 1) % client)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { env.InspectorOf(c.Node(owner)).HandOver(1, "any") })
		time.Sleep(time.Second / 2)
		if held.Check() == nil {
			t.Error("the ownership has not ended after 500ms")
		}
		c.AwaitOwner(1)
		wantAllow(t, limiter(t, c.Node(client), hourly(9), nil), "acme", 1, true, 7)
	})
}

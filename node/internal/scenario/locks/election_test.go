package locks_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An observer sees every leader in token order, and the latest value. Transfer passes the
// leadership to the chosen candidate.
func TestShard_Campaign(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		a, b := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
		seen := make(chan string, 100)
		go func() {
			defer close(seen)
			for l, err := range c.Node(2).ShardAt(1).Observe(ctx, "e") {
				if err != nil {
					return
				}
				seen <- l.Member.Name + "=" + string(l.Value)
			}
		}()
		time.Sleep(time.Second) // it has seen that nobody leads
		la, err := a.Campaign(ctx, "e", []byte("1"))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := la.Proclaim(ctx, []byte("2")); err != nil {
			t.Errorf("proclaim: %v", err)
		}
		won := make(chan *node.Leadership, 1)
		go func() {
			lb, err := b.Campaign(ctx, "e", []byte("3"))
			if err != nil {
				t.Errorf("second campaign: %v", err)
			}
			won <- lb
		}()
		time.Sleep(time.Second)
		if err := la.Transfer(ctx, c.Node(1).ID()); err != nil {
			t.Errorf("transfer: %v", err)
		}
		lb := <-won
		if lb.Token() <= la.Token() || la.Check() == nil {
			t.Errorf("tokens: got %d after %d; the former leader's check: %v", lb.Token(), la.Token(), la.Check())
		}
		time.Sleep(time.Second)
		if err := la.Transfer(ctx, c.Node(1).ID()); !errors.Is(err, node.ErrNotHeld) {
			t.Errorf("transfer of what was given away: got %v", err)
		}
		if err := lb.Transfer(ctx, "nobody"); !errors.Is(err, node.ErrNotFound) {
			t.Errorf("transfer to nobody: got %v, want ErrNotFound", err)
		}
		time.Sleep(time.Second)
		cancel()
		var got []string
		for s := range seen {
			got = append(got, s)
		}
		n0, n1 := c.Node(0).Name(), c.Node(1).Name()
		if want := []string{"=", n0 + "=1", n0 + "=2", n1 + "=3", "="}; !slices.Equal(got, want) {
			t.Errorf("observed %v, want %v", got, want)
		}
	})
}

// Lead runs its function on one node at a time and fails over when the leader dies. It campaigns
// again after an error, and ends when the function returns nil.
func TestShard_Lead(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var mu sync.Mutex
		running, runs := 0, 0
		fn := func(ctx context.Context, l *node.Leadership) error {
			mu.Lock()
			running++
			runs++
			first := runs == 1
			if running > 1 {
				t.Error("two lead at once")
			}
			mu.Unlock()
			defer func() {
				mu.Lock()
				running--
				mu.Unlock()
			}()
			if first {
				return fmt.Errorf("planted")
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(10 * time.Second):
				return nil
			}
		}
		var wg sync.WaitGroup
		for i := range 2 {
			wg.Go(func() {
				if err := c.Node(i).ShardAt(1).Lead(t.Context(), "e", fn); err != nil {
					t.Errorf("lead at node %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		if runs < 3 {
			t.Errorf("runs: got %d, want one that failed and one for each node", runs)
		}
	})
}

// A node that shuts down while waiting in Lead leaves the queue. A live candidate wins as soon as
// the leadership is free.
func TestShard_Lead_Shutdown(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		l, err := c.Node(0).ShardAt(1).Campaign(t.Context(), "e", nil)
		if err != nil {
			t.Fatal(err)
		}
		left := make(chan error, 1)
		go func() {
			left <- c.Node(1).ShardAt(1).Lead(t.Context(), "e", func(context.Context, *node.Leadership) error { return nil })
		}()
		time.Sleep(time.Second)
		c.Shutdown(1)
		if err := <-left; !errors.Is(err, node.ErrClosed) {
			t.Errorf("lead at the node that shut down: got %v, want ErrClosed", err)
		}
		if err := l.Resign(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Node(2).ShardAt(1).Campaign(harness.Within(t, 10*time.Second), "e", nil); err != nil {
			t.Errorf("after the node is gone: %v", err)
		}
	})
}

// After a Transfer without a reply, the leadership is released in the background and goes to the
// next in line. A second Transfer must not report success.
func TestLeadership_Transfer_GivenBack(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		l, err := c.Node(0).ShardAt(1).Campaign(t.Context(), "e", nil)
		if err != nil {
			t.Fatal(err)
		}
		next := make(chan *node.Leadership, 1)
		go func() { // stops when it leads
			l, err := c.Node(1).ShardAt(1).Campaign(t.Context(), "e", nil)
			if err != nil {
				t.Error(err)
			}
			next <- l
		}()
		time.Sleep(time.Second)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		harness.WantErr(t, "transfer with a cancelled ctx", l.Transfer(ended, c.Node(2).ID()), context.Canceled)
		won := <-next
		harness.WantErr(t, "transfer of what was given back", l.Transfer(t.Context(), c.Node(2).ID()), node.ErrNotHeld)
		if err := won.Resign(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// After transferring its leadership, Lead campaigns again and leads after the successor.
func TestShard_Lead_Transfer(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		next := c.Node(1)
		runs, leads := 0, make(chan struct{})
		first := make(chan error, 1)
		go func() { // stops when its function returned nil as the leader
			first <- c.Node(0).ShardAt(1).Lead(t.Context(), "e", func(ctx context.Context, l *node.Leadership) error {
				runs++
				if runs > 1 {
					return nil
				}
				close(leads)
				time.Sleep(time.Second) // the next one campaigns
				return l.Transfer(ctx, next.ID())
			})
		}()
		<-leads
		if err := next.ShardAt(1).Lead(t.Context(), "e", func(context.Context, *node.Leadership) error { return nil }); err != nil {
			t.Errorf("lead after the transfer: %v", err)
		}
		if err := <-first; err != nil || runs != 2 {
			t.Errorf("lead that transferred the leadership: got %v after %d runs, want nil after 2", err, runs)
		}
	})
}

// A Transfer to a node that is not campaigning releases the leadership, even when called with the
// leadership's own context, which the release cancels.
func TestLeadership_Transfer_ToNobody(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		runs := 0
		if err := s.Lead(t.Context(), "e", func(ctx context.Context, l *node.Leadership) error {
			runs++
			if runs > 1 {
				return nil
			}
			err := l.Transfer(ctx, "nobody")
			harness.WantErr(t, "transfer", err, node.ErrNotFound)
			if errors.Is(err, context.Canceled) {
				t.Errorf("transfer: got %v, and nobody cancelled anything", err)
			}
			next, err := s.Campaign(harness.Within(t, time.Second), "e", nil)
			if err != nil {
				t.Errorf("it was not given back: %v", err)
				return nil
			}
			return next.Resign(t.Context())
		}); err != nil {
			t.Error(err)
		}
	})
}

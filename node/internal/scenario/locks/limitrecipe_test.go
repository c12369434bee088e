package locks_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// followLimit runs on every node. It lets the waiters have new permits at once.
func followLimit(ctx context.Context, s *node.Shard, limit *node.Live[int]) {
	for {
		changed := limit.Changed()
		_ = s.SetPermits(ctx, "exports", limit.Load()) // After a failure, acquireExport sets the number.
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func acquireExport(ctx context.Context, s *node.Shard, limit *node.Live[int]) (*node.Permit, error) {
	for {
		permit, err := s.Semaphore(ctx, "exports", limit.Load(), nil)
		if !errors.Is(err, node.ErrConflict) {
			return permit, err
		}
		err = s.SetPermits(ctx, "exports", limit.Load())
		if err != nil && !errors.Is(err, node.ErrNotHeld) {
			return nil, err
		}
	}
}

// The manual has the code that this file tests.
func TestLimitRecipe_InManual(t *testing.T) {
	manual, errManual := os.ReadFile("../../../../docs/locks.md")
	tested, errTested := os.ReadFile("limitrecipe_test.go")
	if err := errors.Join(errManual, errTested); err != nil {
		t.Fatal(err)
	}
	_, recipe, _ := strings.Cut(string(manual), "// followLimit")
	recipe, _, _ = strings.Cut(recipe, "```")
	if recipe == "" || !strings.Contains(string(tested), recipe) {
		t.Errorf("got the recipe %q in the manual, want the functions of this file", recipe)
	}
}

// exporters keep a semaphore busy.
type exporters struct {
	t        *testing.T
	duration time.Duration // of one export
	running  atomic.Int32
	peak     atomic.Int32
}

// start runs four exporters on a node, until that node stops.
func (e *exporters) start(n *node.Node) {
	ctx, cancel := context.WithCancel(e.t.Context())
	go func() { // Stops with the node.
		<-n.Done()
		cancel()
	}()
	s := n.ShardAt(1)
	limit, err := node.Typed[int]{Shard: s}.Live(ctx, "export-limit", 2)
	if err != nil {
		e.t.Fatal(err)
	}
	go followLimit(ctx, s, limit) // Stops with ctx.
	for range 4 {
		go func() { // Stops with ctx.
			for ctx.Err() == nil {
				e.export(ctx, s, limit)
			}
		}()
	}
}

func (e *exporters) export(ctx context.Context, s *node.Shard, limit *node.Live[int]) {
	permit, err := acquireExport(ctx, s, limit)
	if errors.Is(err, node.ErrConflict) {
		e.t.Errorf("got %v, want no conflict", err)
	}
	if err != nil { // The node is stopping.
		time.Sleep(100 * time.Millisecond)
		return
	}
	defer permit.Release(ctx)
	running := e.running.Add(1)
	defer e.running.Add(-1)
	for peak := e.peak.Load(); peak < running && !e.peak.CompareAndSwap(peak, running); {
		peak = e.peak.Load()
	}
	select {
	case <-time.After(e.duration):
	case <-permit.Done():
	case <-ctx.Done():
	}
}

// wantPeak checks the highest number of exports that run at once in the next ten seconds.
func (e *exporters) wantPeak(want int32) {
	e.t.Helper()
	e.peak.Store(e.running.Load())
	time.Sleep(10 * time.Second)
	if got := e.peak.Load(); got != want {
		e.t.Errorf("got %d exports at once, want %d", got, want)
	}
}

// A busy semaphore follows its limit, no caller gets a conflict, and the higher limit is never exceeded.
func TestLimitRecipe(t *testing.T) {
	for name, tt := range map[string]struct {
		duration time.Duration
		disturb  func(*nodetest.Cluster, *exporters) // right after the limit has risen
	}{
		"OnlyWaiters": {duration: time.Hour, disturb: func(*nodetest.Cluster, *exporters) {}},
		"OwnerCrashes": {duration: time.Second, disturb: func(c *nodetest.Cluster, _ *exporters) {
			c.Kill(c.AwaitOwner(1))
		}},
		"Rollout": {duration: time.Second, disturb: func(c *nodetest.Cluster, e *exporters) {
			for i := range 3 {
				c.Shutdown(i)
				c.Restart(i)
				c.AwaitReady()
				e.start(c.Node(i))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
				e := &exporters{t: t, duration: tt.duration}
				for _, n := range c.Nodes() {
					e.start(n)
				}
				e.wantPeak(2)
				harness.MustPut(t, c.Node(0).ShardAt(1), "export-limit", "5")
				tt.disturb(c, e)
				time.Sleep(10 * time.Second)
				if got := e.peak.Load(); got > 5 {
					t.Errorf("got %d exports at once during the change, want at most 5", got)
				}
				e.wantPeak(5)
				if tt.duration == time.Hour { // Permits that are held stay held.
					return
				}
				harness.MustPut(t, c.Node(c.AwaitOwner(1)).ShardAt(1), "export-limit", "1")
				time.Sleep(2 * tt.duration)
				e.wantPeak(1)
			})
		})
	}
}

// A caller with another number of permits repairs the semaphore, even if no node follows the limit.
func TestLimitRecipe_Conflict(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		s := c.Node(0).ShardAt(1)
		_, errHeld := s.Semaphore(ctx, "exports", 1, nil)
		limit, errLive := node.Typed[int]{Shard: s}.Live(ctx, "export-limit", 2)
		if err := errors.Join(errHeld, errLive); err != nil {
			t.Fatal(err)
		}
		harness.MustLock(t, s, "lock")
		_, otherNumber := s.Semaphore(ctx, "exports", 2, nil)
		_, notASemaphore := s.Semaphore(ctx, "lock", 2, nil)
		_, notALock := s.Lock(ctx, "exports", nil)
		for want, err := range map[string]error{
			"its number of permits is 1, not 2: pass that number, or change it with SetPermits": otherNumber,
			"in use as a lock":      notASemaphore,
			"in use as a semaphore": notALock,
		} {
			if !errors.Is(err, node.ErrConflict) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want a conflict with %q", err, want)
			}
		}
		if _, err := acquireExport(harness.Within(t, time.Second), s, limit); err != nil {
			t.Errorf("got %v, want the second permit", err)
		}
	})
}

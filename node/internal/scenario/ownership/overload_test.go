//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A write past the limit on pending bytes waits for room. If its context ends first, the error names
// the limit. Releases do not wait.
func TestShard_Put_Overloaded(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		s := h.Node(h.AwaitOwner(1)).ShardAt(1)
		l, value := harness.MustLock(t, s, "l"), make([]byte, 512<<10)
		end := h.DelayEntries(300 * time.Millisecond)
		var wg sync.WaitGroup
		wg.Go(func() { harness.MustPut(t, s, "first", "") }) // stops after its entry
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithCancel(t.Context())
		for range 511 { // With their keys, 512 values exceed 256 MiB.
			wg.Go(func() { // stops when cancelled
				if _, err := s.Put(ctx, "k", value, nil); !errors.Is(err, context.Canceled) {
					t.Errorf("a put within the limit: got %v, want it to wait", err)
				}
			})
		}
		time.Sleep(time.Millisecond)
		_, err := s.Put(harness.Within(t, time.Millisecond), "rejected", value, nil)
		if !errors.Is(err, node.ErrOverloaded) || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "256 MiB") {
			t.Errorf("a put past the limit: got %v, want ErrOverloaded at its deadline", err)
		}
		wg.Go(func() { harness.MustPut(t, s, "waits", string(value)) })            // stops once there is room
		wg.Go(func() { harness.MustPut(t, s, "small", "") })                       // stops after its entry
		wg.Go(func() { harness.WantErr(t, "unlock", l.Unlock(t.Context()), nil) }) // likewise
		time.Sleep(time.Millisecond)
		cancel()
		wg.Wait()
		end()
		harness.MustPut(t, s, "k", string(value))
		if harness.Has(t, s, "rejected") {
			t.Error("the rejected put was applied")
		}
	})
}

// A waiting write does not copy its value. A burst of such copies would delay the node's leases.
// The test is not parallel, because it counts the allocations of the whole process.
func TestShard_Put_OverloadedCopiesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 2, &nodetest.Options{Shards: 1, NoReplicas: 1})
		c.AwaitReady()
		s, value := c.Node(1).ShardAt(1), make([]byte, 512<<10)
		c.Isolate(1)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		for range 511 {
			wg.Go(func() { _, _ = s.Put(ctx, "k", value, nil) }) // stops when cancelled
		}
		synctest.Wait()

		const rejections = 100
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range rejections {
			_, err := s.Put(harness.Within(t, time.Millisecond), "k", value, nil)
			harness.WantErr(t, "a put past the limit", err, node.ErrOverloaded)
		}
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / rejections; each > uint64(len(value))/10 {
			t.Errorf("a rejected put of %d bytes allocated %d bytes", len(value), each)
		}
	})
}

// Only writes of records count as pending, so an operator can still free a lock at the limit.
func TestShard_ForceRelease_Overloaded(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		s := h.Node(h.AwaitOwner(1)).ShardAt(1)
		l, value := harness.MustLock(t, s, "billing"), make([]byte, 512<<10)
		end := h.DelayEntries(300 * time.Millisecond)
		var wg sync.WaitGroup
		wg.Go(func() { harness.MustPut(t, s, "first", "") }) // stops after its entry
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithCancel(t.Context())
		for range 513 {
			wg.Go(func() { _, _ = s.Put(ctx, "k", value, nil) }) // stops when cancelled
		}
		time.Sleep(time.Millisecond)
		wg.Go(func() { // stops after its entry
			if err := s.ForceRelease(harness.Within(t, time.Microsecond), "billing", l.Token()); errors.Is(err, node.ErrOverloaded) {
				t.Errorf("got %v, want a release not to wait for room", err)
			}
			harness.WantErr(t, "force release", s.ForceRelease(t.Context(), "billing", l.Token()), nil)
		})
		time.Sleep(time.Millisecond)
		cancel()
		wg.Wait()
		end()
	})
}

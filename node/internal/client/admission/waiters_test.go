package admission

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A burst of waiters that all get the lock in time is not thinned because one impatient waiter times out.
func TestWaiters_OneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWaiters(&base.Refusals{})
		var wg sync.WaitGroup
		var granted atomic.Int64
		join := func(timeout, grantAfter time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			ctx, leave := w.Join(ctx, LaneID{}, 0)
			wg.Go(func() {
				defer cancel()
				ok := syncx.Sleep(ctx, grantAfter)
				leave(ok)
				if ok {
					granted.Add(1)
				}
			})
		}
		for i := range 900 {
			join(10*time.Second, time.Duration(i)*10*time.Millisecond)
		}
		join(6*time.Second, time.Hour)
		wg.Wait()
		if got := granted.Load(); got != 900 {
			t.Errorf("%d of 900 waiters got the lock", got)
		}
	})
}

// waitInVain offers a waiter each millisecond, and counts the refusals. No waiter gets the lock. The waiters
// that are left at the end are cancelled.
func waitInVain(w Waiters, count int, holder func(i int) uint64) int64 {
	var wg sync.WaitGroup
	var refused atomic.Int64
	all, cancelAll := context.WithCancel(context.Background())
	for i := range count {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(all, time.Second)
			defer cancel()
			if w.Check(ctx, LaneID{}, 0) != nil {
				refused.Add(1)
				return
			}
			ctx, leave := w.Join(ctx, LaneID{}, holder(i))
			<-ctx.Done()
			leave(false)
		})
		time.Sleep(time.Millisecond)
	}
	cancelAll()
	wg.Wait()
	return refused.Load()
}

// A lock that goes only to waiters that have just given up is overloaded, although no caller sees a grant.
func TestWaiters_WastedGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWaiters(&base.Refusals{})
		changing := func(i int) uint64 { return uint64(1 + i/5) }
		if got := waitInVain(w, 2000, changing); got < 900 {
			t.Errorf("%d waiters were refused after the first timeouts, want at least 900", got)
		}
		if got := waitInVain(w, 500, changing); got < 450 {
			t.Errorf("%d waiters were refused after a moment without waiters, want at least 450", got)
		}
		time.Sleep(time.Second)
		if got := waitInVain(w, 500, changing); got != 0 || len(w.queue.lanes) != 0 {
			t.Errorf("after a calm second, %d waiters were refused and %d lanes are left", got, len(w.queue.lanes))
		}
	})
}

// Timeouts behind a single holder are no overload.
func TestWaiters_LongHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := waitInVain(NewWaiters(&base.Refusals{}), 3000, func(int) uint64 { return 7 }); got != 0 {
			t.Errorf("%d waiters were refused", got)
		}
	})
}

// An overload lasts while the lock has waiters, even if its queue was empty for a moment before.
func TestWaiters_OverloadLastsWithWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWaiters(&base.Refusals{})
		changing := func(i int) uint64 { return uint64(1 + i/5) }
		waitInVain(w, 2000, changing)
		_, leave := w.Join(t.Context(), LaneID{}, 0)
		time.Sleep(time.Second)
		if got := waitInVain(w, 500, changing); got < 450 {
			t.Errorf("%d waiters were refused, want at least 450", got)
		}
		leave(false)
		time.Sleep(time.Second)
		w.queue.mu.Lock()
		defer w.queue.mu.Unlock()
		if got := len(w.queue.lanes); got != 0 {
			t.Errorf("got %d lanes after a calm second, want none", got)
		}
	})
}

package admission

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// busyQueue returns a queue whose two processors count as busy, which virtual time cannot cause.
func busyQueue(t *testing.T) *Queue {
	before := runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), 2))
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	q := New(ForShards("calls"), &base.Refusals{})
	q.scheduler.late.Store(&lateProbe{delay: 2 * busyMemory, until: time.Now().Add(time.Hour)})
	return q
}

// A flood is refused although nothing succeeds. It spares other calls, and ends with its cause.
func TestFlood_BeginsAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		flooding := &stream{serve: parallel(time.Hour), count: 20_000, every: ms / 20, timeout: time.Second}
		spared := []*stream{
			{call: Call{Lane: LaneID{Group: 2}}, count: 20, after: 600 * ms, timeout: time.Second},
			{background: true, count: 20, after: 600 * ms, timeout: time.Second},
			{count: 20, after: 600 * ms},
			{count: 3000, after: 3 * time.Second, timeout: time.Second},
		}
		for _, s := range spared {
			s.serve = parallel(ms)
		}
		offerTo(t, busyQueue(t), append(spared, flooding)...)
		if got := flooding.refused.Load(); got < int64(flooding.count/2) {
			t.Errorf("%d of %d calls were refused, want most", got, flooding.count)
		}
		for _, s := range spared {
			s.wantSuccesses(t, s.count)
		}
	})
}

// Calls and routed requests ask before Enter whether a flood refuses them. That answer spares the same calls.
func TestFlood_EarlyRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := busyQueue(t)
		check := func(ctx context.Context, name string, c Call, want bool) {
			if got := q.CrowdedByFlood() && q.Floods(ctx, c); got != want {
				t.Errorf("%s: got refused = %v, want %v", name, got, want)
			}
		}
		limited := Call{MaxWait: time.Second}
		check(t.Context(), "before the flood", limited, false)
		time.AfterFunc(750*time.Millisecond, func() {
			check(t.Context(), "during the flood", limited, true)
			check(t.Context(), "without a deadline", Call{}, false)
			check(t.Context(), "in another lane", Call{Lane: LaneID{Group: 2}, MaxWait: time.Second}, false)
			check(base.InBackground(t.Context()), "in the background", limited, false)
		})
		offerTo(t, q, &stream{serve: parallel(time.Hour), count: 20_000, every: time.Millisecond / 20, timeout: time.Second})
		check(t.Context(), "after the flood", limited, false)
	})
}

// In a busy process, neither a failover nor a burst is a flood.
func TestFlood_LosesNothing(t *testing.T) {
	const ms = time.Millisecond
	for name, streams := range map[string]func() *stream{
		"Failover": func() *stream {
			return &stream{serve: serial(ms/20, 2*time.Second), count: 9000, every: ms / 3, timeout: 3 * time.Second}
		},
		"Burst": func() *stream {
			return &stream{serve: serial(ms/25, 350*ms), count: 14_000, every: ms / 40, timeout: time.Second}
		},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := streams()
			offerTo(t, busyQueue(t), s)
			s.wantSuccesses(t, s.count)
		})
	}
}

// A busy process runs as many calls at once as their distance needs, but no more if they only queue up.
func TestWindow_BusyProcess(t *testing.T) {
	const clients, length = 2000, 4 * time.Second
	for name, c := range map[string]struct {
		serve       func() service
		least, most int
	}{
		"Distant":  {func() service { return parallel(200 * time.Millisecond) }, clients, clients},
		"Queueing": {func() service { return serial(200*time.Microsecond, 0) }, 256, 600},
	} {
		inBubble(t, name, func(t *testing.T) {
			q, s, began := busyQueue(t), &stream{call: Call{Cost: 1}, serve: c.serve()}, time.Now()
			var wg sync.WaitGroup
			for range clients {
				wg.Go(func() {
					for time.Since(began) < length {
						s.makeCall(q)
					}
				})
			}
			time.Sleep(length/2 + time.Microsecond)
			q.mu.Lock()
			running := q.running
			q.mu.Unlock()
			wg.Wait()
			if running < c.least || running > c.most {
				t.Errorf("%d calls ran at once, want %d to %d", running, c.least, c.most)
			}
		})
	}
}

// On busy processors, the window keeps the backlog too short to show an overload. Patient calls are still
// refused before the first of them expires, and the line then shrinks to a small share of their timeout.
func TestWindow_LongLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each, timeout = 4 * time.Millisecond, 10 * time.Second
		q := busyQueue(t)
		s := &stream{call: Call{Cost: 2}, serve: serial(each, 0), count: 22_500, every: each / 3, timeout: timeout}
		time.AfterFunc(timeout-time.Second, func() {
			if s.refused.Load() == 0 {
				t.Error("no call was refused before the first deadline")
			}
		})
		time.AfterFunc(5*timeout/2, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			if wait := time.Duration(q.waiting) * each; wait > timeout/4 {
				t.Errorf("the line takes %v, want at most %v", wait, timeout/4)
			}
		})
		offerTo(t, q, s)
		s.wantSuccesses(t, s.count*3/10)
	})
}

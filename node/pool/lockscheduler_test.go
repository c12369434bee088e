package pool

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// viewWith returns a view with that many workers and no plan.
func viewWith(workers int) *view {
	v := &view{workers: map[string]registration{}}
	for i := range workers {
		v.workers[strconv.Itoa(i)] = registration{}
	}
	return v
}

// schedulerFor returns a lockScheduler for two shards that has seen that many workers.
func schedulerFor(workers int) *lockScheduler {
	p := newLockScheduler(2)
	p.observe(&view{}, viewWith(workers))
	return p
}

func mustAdmit(t *testing.T, p *lockScheduler, shard int) (answered func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	answered, err := p.admit(ctx, shard)
	if err != nil {
		t.Fatalf("a request to shard %d was not admitted: %v", shard, err)
	}
	return answered
}

// untilSecondWave sends a wave with the given duration, and returns when the next wave begins.
func untilSecondWave(t *testing.T, p *lockScheduler, took time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	time.AfterFunc(took/2, mustAdmit(t, p, 1))
	time.AfterFunc(took, mustAdmit(t, p, 1))
	mustAdmit(t, p, 2)()
	return time.Since(began)
}

// The pause after a wave grows with its duration and with the pool, and a hung wave delays others
// only for a while.
func TestLockScheduler_Admit_Pause(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		workers    int
		took, want time.Duration
	}{
		{5, 10 * ms, 11 * ms}, {200, 100 * ms, 500 * ms}, {200, 2000 * ms, 5000 * ms},
		{4, time.Hour, 60 * ms}, {1000, time.Hour, maxWaveLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := untilSecondWave(t, schedulerFor(c.workers), c.took); got != c.want {
				t.Errorf("%d workers, a wave of %v: got the next after %v, want %v", c.workers, c.took, got, c.want)
			}
		})
	}
}

// A silent shard gets no more than one wave, and each answer makes room for one request.
func TestLockScheduler_Admit_SilentShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := schedulerFor(4)
		for range waveSize - 1 {
			mustAdmit(t, p, 1)
		}
		answered := mustAdmit(t, p, 1)
		answered()
		answered()
		began := time.Now()
		mustAdmit(t, p, 1)
		if time.Since(began) != 4*waveLimit {
			t.Errorf("a request after the first answer waited %v, want %v", time.Since(began), 4*waveLimit)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := p.admit(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with %d unanswered requests: got %v, want a timeout", waveSize, err)
		}
		mustAdmit(t, p, 2)
	})
}

// A request that stops waiting for its wave frees its place.
func TestLockScheduler_Admit_Cancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := schedulerFor(200)
		mustAdmit(t, p, 1)
		for range waveSize {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := p.admit(ctx, 2); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("during another shard's wave: got %v, want a timeout", err)
			}
			cancel()
		}
		mustAdmit(t, p, 2)
	})
}

// Workers lose their registrations in an overload. The pool must not speed up just then.
func TestLockScheduler_Observe_RemembersWorkers(t *testing.T) {
	for after, workers := range map[time.Duration]time.Duration{peakMemory: 100, peakMemory + 1: 4} {
		synctest.Test(t, func(t *testing.T) {
			p := schedulerFor(100)
			time.Sleep(after)
			p.observe(viewWith(4), viewWith(3))
			if got, want := untilSecondWave(t, p, time.Hour), workers*waveLimit; got != want {
				t.Errorf("%v after 100 workers: got the next wave after %v, want %v", after, got, want)
			}
		})
	}
}

// Only a large change in a large pool has turns. The turns fill the change's period, and a later
// view does not end them.
func TestLockScheduler_UntilTurn(t *testing.T) {
	for _, c := range []struct {
		workers, moves int
		period         time.Duration
	}{
		{largePool - 1, 5000, 0}, {200, largeChange - 1, 0},
		{200, 5000, 2 * time.Second}, {10, 5000, 400 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, v := newLockScheduler(1), viewWith(c.workers)
			v.table = make(assign.Table, c.moves)
			p.observe(&view{}, v)
			p.observe(v, v.clone())
			var waits []time.Duration
			for worker := range viewWith(100).workers {
				wait, staggered := p.untilTurn(worker, 1)
				waits = append(waits, wait)
				if staggered != (c.period > 0) {
					t.Fatalf("%+v: got staggered %v", c, staggered)
				}
			}
			if first, last := slices.Min(waits), slices.Max(waits); last > c.period || last-first < c.period*9/10 {
				t.Errorf("%+v: got turns from %v to %v, want them to fill the period", c, first, last)
			}
			time.Sleep(c.period + courtesy + 1)
			if _, staggered := p.untilTurn("0", 1); staggered {
				t.Errorf("%+v: the turns did not end", c)
			}
		})
	}
}

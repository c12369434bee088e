package pool

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A large move takes few requests, and moves each partition once.
func TestOwn_LargeMoveRequests(t *testing.T) {
	withFleet(t, 1, largePool+1, func(t *testing.T, f *fleet) {
		const size, moves = 864, 864 / (largePool + 1)
		for i := 1; i <= largePool; i++ {
			f.work(i, size, nil, nil)
		}
		f.awaitCounts(size, slices.Repeat([]int{size / largePool}, largePool)...)
		requests := func() (sum uint64) {
			for i := 1; i <= largePool+1; i++ {
				sum += f.Node(i).Stats().RequestsSent
			}
			return sum
		}
		f.takeStarts()
		before := requests()
		f.work(largePool+1, size, nil, nil)
		took := f.awaitCounts(size, slices.Repeat([]int{moves}, largePool+1)...)
		if got, starts := float64(requests()-before)/moves, f.takeStarts(); got > 4 || starts != moves || took > courtesy {
			t.Errorf("got %d moves in %v with %.1f requests each, want %d with at most 4", starts, took, got, moves)
		}
	})
}

// The pause after a wave grows with its duration and with the pool, and a hung wave delays others
// only for a while.
func TestWaves(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		workers    int
		took, want time.Duration // of the first wave, and until the second begins
	}{{5, 10 * ms, 11 * ms}, {200, 100 * ms, 500 * ms}, {200, 2000 * ms, 5000 * ms}, {4, time.Hour, 60 * ms}, {1000, time.Hour, maxWaveLimit}} {
		synctest.Test(t, func(t *testing.T) {
			var ws waves
			began := time.Now()
			time.AfterFunc(c.took/2, ws.enter(t.Context(), 1, c.workers))
			time.AfterFunc(c.took, ws.enter(t.Context(), 1, c.workers))
			ws.enter(t.Context(), 2, c.workers)()
			if got := time.Since(began); got != c.want {
				t.Errorf("%+v: the second wave began after %v", c, got)
			}
		})
	}
}

// An overloaded worker may fall behind the shard's history. It must not speed up just then.
func TestPool_RereadKeepsPace(t *testing.T) {
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		p := f.open(0, 2)
		v := p.view.Load().clone()
		v.pace = pace{stagger: stagger(time.Second), staggered: time.Now(), crowd: 200, crowdAt: time.Now()}
		p.view.Store(v)
		if err := p.reread(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := p.view.Load().pace; got != v.pace {
			t.Errorf("got %+v, want %+v", got, v.pace)
		}
	})
}

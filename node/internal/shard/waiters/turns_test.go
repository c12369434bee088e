package waiters

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// A racer reports the swaps of the record "k" to Turns. Each swap expects a newer revision.
type racer struct {
	Turns
	revision uint64
}

func (r *racer) lose(node string, times int) {
	for range times {
		r.revision++
		r.lost("k", node, r.revision)
	}
}

func TestTurns_Delay(t *testing.T) {
	for name, c := range map[string]struct {
		history   func(r *racer)
		wantDelay time.Duration // of the node "near"
	}{
		"FewLosses":  {func(r *racer) { r.lose("far", starvingLosses-1) }, 0},
		"ManyLosses": {func(r *racer) { r.lose("far", starvingLosses) }, maxTurn},
		"SlowLosses": {func(r *racer) {
			r.lose("far", 1)
			time.Sleep(starvingAfter)
			r.lose("far", 1)
		}, maxTurn},
		"SameRevision": {func(r *racer) {
			for range 100 {
				r.lost("k", "far", 7)
				time.Sleep(10 * ms)
			}
		}, 0},
		"WinResetsTheCount": {func(r *racer) {
			r.lose("far", starvingLosses-1)
			r.won("k", "far")
			r.lose("far", starvingLosses-1)
		}, 0},
		"WinEndsTheTurn": {func(r *racer) {
			r.lose("far", starvingLosses)
			r.won("k", "far")
		}, 0},
		"OwnTurnToo": {func(r *racer) {
			r.lose("far", starvingLosses)
			r.lose("near", starvingLosses)
		}, 0},
		"LossDoesNotExtendTheTurn": {func(r *racer) {
			r.lose("far", starvingLosses)
			time.Sleep(100 * ms)
			r.lose("far", 1)
		}, maxTurn - 100*ms},
		"LossToAnotherTurnDoes": {func(r *racer) {
			r.lose("far", starvingLosses)
			r.lose("other", starvingLosses)
			time.Sleep(100 * ms)
			r.won("k", "other")
			r.lose("far", 1)
		}, maxTurn},
		"DeadNodeGetsNoExtension": {func(r *racer) {
			r.lose("far", starvingLosses)
			r.lose("other", starvingLosses)
			time.Sleep(100 * ms)
			r.won("k", "other")
		}, maxTurn - 100*ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r racer
				c.history(&r)
				if got := r.Delay("k", "near"); got != c.wantDelay {
					t.Errorf("got the delay %v, want %v", got, c.wantDelay)
				}
				if got := r.Delay("other key", "near"); got != 0 {
					t.Errorf("got the delay %v for another key, want 0", got)
				}
				time.Sleep(forgetAfter + ms)
				if r.isContended([]byte("k")) || len(r.losers) > 0 {
					t.Errorf("the silent nodes %v are remembered, want none", r.losers)
				}
			})
		})
	}
}

// A node that never wins keeps getting turns, which soon take only a small part of the time.
func TestTurns_Delay_NodeNeverWins(t *testing.T) {
	for _, attempt := range []time.Duration{10 * ms, 100 * ms, 300 * ms, 900 * ms} {
		synctest.Test(t, func(t *testing.T) {
			const length = time.Minute
			var r racer
			var delayed time.Duration
			for at := time.Duration(0); at < length; at += 10 * ms {
				if at%attempt == 0 {
					r.lose("far", 1)
				}
				delayed += min(r.Delay("k", "near"), 10*ms)
				time.Sleep(10 * ms)
			}
			if delayed < length/20 || delayed > length/7 {
				t.Errorf("with attempts of %v, the turns took %v of %v, want 5 to 14%%", attempt, delayed, length)
			}
		})
	}
}

func TestTurns_Await(t *testing.T) {
	for name, c := range map[string]struct {
		timeout  time.Duration
		at100ms  func(r *racer)
		wantWait time.Duration
	}{
		"LoserWins":     {time.Minute, func(r *racer) { r.won("k", "far") }, 100 * ms},
		"LoserIsSilent": {time.Minute, func(*racer) {}, maxTurn},
		"MoreTurns":     {time.Minute, func(r *racer) { r.lose("other", starvingLosses) }, maxTurn},
		"ShortDeadline": {80 * ms, func(*racer) {}, 40 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r racer
				r.lose("far", starvingLosses)
				defer time.AfterFunc(100*ms, func() { c.at100ms(&r) }).Stop()
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				began := time.Now()
				r.Await(ctx, "k", "near")
				if got := time.Since(began); got != c.wantWait {
					t.Errorf("waited %v, want %v", got, c.wantWait)
				}
			})
		})
	}
}

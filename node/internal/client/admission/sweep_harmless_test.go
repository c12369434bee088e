//go:build integration

package admission

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// These are a node's default limits for the wait of a routed request, and for one attempt of a write.
const (
	routedWait     = 4 * time.Second
	attemptTimeout = 1500 * time.Millisecond
)

// A scene has streams that admission must not harm, beside streams that may fail.
type scene struct {
	policy        Policy
	spared, noisy []*stream
}

// losses runs the scene, and returns the number of spared calls and of their failures.
func (s scene) losses(t *testing.T, admits bool) (calls, failed int) {
	streams := slices.Concat(s.noisy, s.spared)
	for _, each := range streams {
		each.background = !admits
	}
	offer(t, s.policy, streams...)
	time.Sleep(time.Hour) // The owner finishes the calls that nobody awaits.
	for _, each := range s.spared {
		calls += each.count
		failed += each.count - int(each.succeeded.Load())
	}
	return calls, failed
}

// sweepScenes fails if spared calls that all succeed without admission lose more than 0.5% with admission.
func sweepScenes(t *testing.T, draw func(*testing.T, dice) scene) {
	sweep(t, func(t *testing.T, seed uint64) {
		run := func(admits bool) (calls, failed int) {
			synctest.Test(t, func(t *testing.T) {
				calls, failed = draw(t, dice{rand.New(rand.NewPCG(seed, 4))}).losses(t, admits)
			})
			return calls, failed
		}
		calls, failed := run(true)
		if failed*200 <= calls {
			return
		}
		_, without := run(false)
		t.Logf("%d of %d calls failed, and %d without admission", failed, calls, without)
		if without == 0 {
			t.Error("want at most 0.5% failures")
		}
	})
}

// steady returns a stream of calls with different keys.
func steady(serve service, rate float64, length, timeout time.Duration) *stream {
	every := time.Duration(float64(time.Second) / rate)
	return &stream{serve: serve, count: int(length / every), every: every, timeout: timeout, manyKeys: true}
}

// disk returns the service of a shard's owner on another node, and its capacity in calls a second.
func disk(sync time.Duration, cost int) (service, float64) {
	o := &owner{phase: phase{work: sync, cost: cost}}
	return func(ctx context.Context) bool { return o.call(ctx, 1, cost) }, o.capacity(o.phase)
}

// jittered serves any number of calls at once, each in the given time or up to a share longer.
func jittered(delay time.Duration, share float64) service {
	return func(ctx context.Context) bool {
		return syncx.Sleep(ctx, delay+time.Duration(share*rand.Float64()*float64(delay)))
	}
}

// Tenants that get more calls than their own handlers can serve cost the other keys nothing.
func TestSweep_HotKeys(t *testing.T) {
	sweepScenes(t, func(t *testing.T, d dice) scene {
		tenants, patience, hidden := []int{1, 1, 2, 3, 8}[d.IntN(5)], d.milliseconds(1000, 10_000), d.IntN(2) == 0
		each, load := patience*time.Duration(tenants)/time.Duration(d.between(200, 800)), d.between(1.5, 3)
		rate, takes := d.between(2, 200)/patience.Seconds(), d.milliseconds(2, 200)
		t.Logf("%d tenants, %v each, load %.1f, patience %v, hidden %v; others %.1f/s, %v", tenants, each, load, patience, hidden, rate, takes)
		call := Call{MaxWait: routedWait * time.Duration(d.IntN(2))}
		others := steady(parallel(takes), rate, 6*patience, time.Second)
		others.call = call
		others.cancels = hidden
		s := scene{policy: ForHandlers("calls"), spared: []*stream{others}}
		for key := range uint64(tenants) {
			tenant := steady(serial(each, 0), load/each.Seconds(), 6*patience, patience)
			tenant.manyKeys = false
			tenant.cancels = hidden
			tenant.call = call
			tenant.call.KeyHash = key
			s.noisy = append(s.noisy, tenant)
		}
		return s
	})
}

// hotKey returns twice the calls that a key's handler can serve. The handler ignores its context.
func hotKey(each, length time.Duration) *stream {
	return &stream{serve: serial(each, 0), count: int(2 * length / each), every: each / 2, timeout: 10 * time.Second}
}

// The quick answers for other keys do not hide the backlog of a hot key.
func TestQueue_HotKeyKeepsItsRate(t *testing.T) {
	for name, c := range map[string]struct {
		hidden    bool
		otherRate float64
	}{
		"Deadlines":                    {false, 5},
		"Cancellations":                {true, 5},
		"DeadlinesBesideManyCalls":     {false, 200},
		"CancellationsBesideManyCalls": {true, 200},
	} {
		inBubble(t, name, func(t *testing.T) {
			const each, length = 10 * time.Millisecond, 80 * time.Second
			tenant := hotKey(each, length)
			tenant.cancels = c.hidden
			others := steady(parallel(2*time.Millisecond), c.otherRate, length, time.Second)
			offer(t, ForHandlers("calls"), tenant, others)
			tenant.wantSuccesses(t, int(length/each)*7/10)
			others.wantSuccesses(t, others.count)
		})
	}
}

// Other keys pass a hot key even if many of them have a long poll in flight.
func TestQueue_HotKeyBesideLongPolls(t *testing.T) {
	for _, keys := range []int{10, 40, 100} {
		inBubble(t, fmt.Sprint(keys), func(t *testing.T) {
			const length = time.Minute
			polls := &stream{serve: parallel(length), count: keys, manyKeys: true}
			tenant := hotKey(20*time.Millisecond, length)
			others := steady(parallel(2*time.Millisecond), 3, length, tenant.timeout)
			offer(t, ForHandlers("calls"), tenant, polls, others)
			others.wantSuccesses(t, others.count)
		})
	}
}

// The calls for other keys do not join a hot key's line because the processors are busy for a moment.
func TestQueue_HotKeyAndBusyMoments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = time.Minute
		q := New(ForHandlers("calls"), &base.Refusals{})
		for at := time.Second; at < length; at += time.Second {
			time.AfterFunc(at, func() { q.scheduler.observe(time.Now().Add(-busyDelay), time.Now()) })
		}
		tenant := hotKey(20*time.Millisecond, length)
		tenant.call.MaxWait = routedWait
		others := steady(parallel(2*time.Millisecond), 100, length, 10*time.Second)
		others.call = tenant.call
		offerTo(t, q, tenant, others)
		others.wantSuccesses(t, others.count)
	})
}

// Batches that are cancelled in short succession, or gradually, are no hidden timeouts.
func TestQueue_StaggeredCancellations(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ apart, every time.Duration }{
		"TwoGroups": {apart: 20 * ms},
		"Gradual":   {every: 10 * time.Microsecond},
	} {
		inBubble(t, name, func(t *testing.T) {
			serve, capacity := disk(50*ms, 1)
			others := steady(serve, capacity/5, 4*time.Second, 500*ms)
			others.call.Attempt = attemptTimeout
			streams := []*stream{others}
			for i := range time.Duration(6) {
				after := (i/2+1)*time.Second + i%2*c.apart
				streams = append(streams, &stream{
					call: others.call, serve: serve, count: 2000,
					after: after, every: c.every, timeout: 65 * ms, cancels: true, manyKeys: true,
				})
			}
			offer(t, ForShards("calls"), streams...)
			others.wantSuccesses(t, others.count)
		})
	}
}

// Batches whose callers all cancel at once cost the other calls nothing.
func TestSweep_CancelledBatches(t *testing.T) {
	sweepScenes(t, func(t *testing.T, d dice) scene {
		sync, cost, entries := d.milliseconds(5, 150), []int{1, 1, 3, 8}[d.IntN(4)], d.between(1, 8)
		after, timeout := time.Duration(d.between(0.3, 5)*float64(sync)), time.Duration(d.between(8, 40)*float64(sync))
		serve, capacity := disk(sync, cost)
		load, period := d.between(0.05, 0.4), 20*sync
		t.Logf("syncs %v, cost %d, %.1f entries cancelled after %v; load %.2f, timeout %v", sync, cost, entries, after, load, timeout)
		others := steady(serve, load*capacity, 4*period, timeout)
		others.call.Cost = cost
		s := scene{policy: ForShards("calls"), spared: []*stream{others}}
		for i := range time.Duration(3) {
			s.noisy = append(s.noisy, &stream{
				call: others.call, serve: serve, count: int(entries * float64(callsPerEntry(cost))),
				after: (i+1)*period + sync/4, timeout: after, cancels: true, manyKeys: true,
			})
		}
		return s
	})
}

// Hedged calls all succeed, although most of their copies are cancelled, and so do the calls beside them.
func TestSweep_Hedges(t *testing.T) {
	sweepScenes(t, func(t *testing.T, d dice) scene {
		delay, hedges, jitter := d.milliseconds(10, 300), 1+d.IntN(3), d.between(0.05, 2)
		policy, serve, rate := ForHandlers("calls"), jittered(delay, jitter), d.between(10, 100)/delay.Seconds()
		switch d.IntN(3) {
		case 0:
			policy = ForShards("reads")
		case 1:
			policy = ForShards("writes")
			serve, rate = disk(delay, 1)
			rate *= d.between(0.2, 0.7) / float64(hedges+1)
		}
		hedged := steady(serve, rate, 30*delay, time.Duration(d.between(5, 30)*float64(delay)))
		hedged.hedges = hedges
		hedged.hedgeAfter = time.Duration(d.between(0.02, 1) * float64(delay))
		t.Logf("%s of %v, jitter %.2f, %.0f/s, %d hedges after %v, timeout %v", policy.what, delay, jitter, rate, hedges, hedged.hedgeAfter, hedged.timeout)
		return scene{policy: policy, spared: []*stream{hedged, steady(serve, rate/20, 30*delay, hedged.timeout)}}
	})
}

// A burst of routed requests for one key succeeds if its clients wait, even for far longer than MaxWait.
func TestSweep_RoutedBursts(t *testing.T) {
	sweepScenes(t, func(t *testing.T, d dice) scene {
		count, needs := int(d.between(300, 4000)), d.milliseconds(5000, 45_000)
		each := needs / time.Duration(count)
		burst := &stream{
			call: Call{MaxWait: routedWait}, serve: serial(each, 0), count: count,
			every: each / time.Duration(d.between(2, 200)), timeout: time.Minute, cancels: d.IntN(2) == 0,
		}
		t.Logf("%d requests of %v, every %v, hidden %v", count, each, burst.every, burst.cancels)
		return scene{policy: ForHandlers("requests"), spared: []*stream{burst}}
	})
}

// retried repeats each attempt that times out. The owner still does the work of the earlier attempts.
func retried(serve service) service {
	return func(ctx context.Context) bool {
		for ctx.Err() == nil {
			attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
			answer := make(chan bool, 1)
			go func() { // stops once the owner has served the attempt
				defer cancel()
				answer <- serve(context.Background())
			}()
			<-attempt.Done()
			if len(answer) > 0 {
				return true
			}
		}
		return false
	}
}

// A burst of writes that fits into its deadline succeeds, although the owner needs several attempts' time for it.
func TestSweep_BurstsOfWrites(t *testing.T) {
	sweepSeeds(t, 5, 18, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			d := dice{rand.New(rand.NewPCG(seed, 5))}
			capacity, sync, timeout := d.between(5000, 7000), d.milliseconds(20, 200), d.milliseconds(4000, 8000)
			share := d.between(0.5, 0.8)
			const cost = 2 // The largest small calls need the fewest goroutines.
			t.Logf("%.0f calls a second, syncs %v, timeout %v, share %.2f", capacity, sync, timeout, share)
			o := &owner{phase: phase{work: sync, cost: cost}, entry: int(capacity * sync.Seconds() / cost)}
			burst := &stream{
				call: Call{Cost: cost, Attempt: attemptTimeout}, count: int(share * capacity * timeout.Seconds() / cost), timeout: timeout, manyKeys: true,
				serve: retried(func(ctx context.Context) bool { return o.call(ctx, 1, cost) }),
			}
			calls, failed := scene{policy: ForShards("writes"), spared: []*stream{burst}}.losses(t, true)
			if failed > 0 {
				t.Errorf("%d of %d calls failed, want none", failed, calls)
			}
		})
	})
}

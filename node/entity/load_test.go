//go:build integration

package entity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// offer makes calls with deadlines of 1 s at a fixed rate, and counts those that succeed. The others
// must be refused for overload.
func (r *rig) offer(count int, every time.Duration, f func(ctx context.Context, k int) error) int {
	var ok atomic.Int32
	harness.Concurrently(count, func(k int) {
		time.Sleep(time.Duration(k) * every)
		if err := f(harness.Within(r.t, time.Second), k); err == nil {
			ok.Add(1)
		} else if !r.t.Failed() {
			expect(r.t, err, refused, node.ErrOverloaded)
		}
	})
	return int(ok.Load())
}

// An overloaded key works at its capacity, and refuses the other calls.
func TestCall_BusyKey(t *testing.T) {
	setup{clients: 1}.runBoth(t, func(t *testing.T, r *rig) {
		for _, cost := range []time.Duration{50 * time.Millisecond, 600 * time.Millisecond} {
			key, s := cost.String(), steps(sleep(cost), add(1))
			got := r.offer(250, 40*time.Millisecond, func(ctx context.Context, _ int) error { return r.try(ctx, key, s) })
			r.want(key, account{Balance: got})
			if got < int(10*time.Second/cost) {
				t.Errorf("%d calls of %v succeeded in 10 s", got, cost)
			}
		}
	})
}

// Calls with IDs keep up although the holder's reads are remote, and concurrent repeats count once.
func TestCallWithID_DistantShard(t *testing.T) {
	setup{clients: 1, partitions: 1, servers: []int{1}}.run(t, func(t *testing.T, r *rig) {
		r.Delay(0, 1, 5*time.Millisecond, 5*time.Millisecond)
		got := r.offer(600, 2*time.Millisecond, func(ctx context.Context, k int) error {
			return errOf(r.client().op.CallWithID(ctx, "a", fmt.Sprint(k/20, k%5), r.number(add(1))))
		})
		r.want("a", account{Balance: 150})
		if got != 600 {
			t.Errorf("%d of 600 calls succeeded", got)
		}
	})
}

// A slow handler at Shutdown fails no other call. It finishes, or runs again on the next holder.
func TestHandover_SlowHandler(t *testing.T) {
	setup{replicas: 3, clients: 1, partitions: 1}.runBoth(t, func(t *testing.T, r *rig) {
		var runs atomic.Int32
		count := edit(func(e *Entity[account]) { runs.Add(1); e.State.Balance++ })
		results := map[string]<-chan error{
			"brief": r.start("brief", steps(count, sleep(2*time.Second))),
			"deaf":  r.start("deaf", steps(count, sleep(20*time.Second))),
			"polite": r.start("polite", steps(count, func(ctx context.Context, _ *Entity[account]) error {
				syncx.Sleep(ctx, 20*time.Second)
				return ctx.Err()
			})),
		}
		holder, stopped := r.Node(r.holder("deaf")), make(chan error, 1)
		go func() { stopped <- holder.Shutdown(t.Context()) }() // stops with the node
		time.Sleep(time.Second)
		results["late"] = r.start("late", steps(count, sleep(20*time.Second)))
		if got := r.offer(140, 100*time.Millisecond, func(ctx context.Context, _ int) error { return r.try(ctx, "other", add(1)) }); got != 140 {
			t.Errorf("%d of 140 other calls succeeded", got)
		}
		expect(t, <-stopped, succeeded)
		for key, result := range results {
			expect(t, <-result, succeeded)
			r.want(key, account{Balance: 1})
		}
		if runs.Load() != 7 {
			t.Errorf("the handlers ran %d times, want once for the brief call and twice for each other", runs.Load())
		}
	})
}

// Every node reaches an entity while one of three links is down.
func TestCall_BrokenLink(t *testing.T) {
	setup{replicas: 3}.runBoth(t, func(t *testing.T, r *rig) {
		holder := r.holder("a")
		r.Drop(holder, (holder+1)%3)
		for round := range 30 {
			time.Sleep(500 * time.Millisecond)
			expect(t, errOf(r.members[round%3].op.Call(harness.Within(t, 5*time.Second), "a", r.number(add(1)))), succeeded)
		}
		r.want("a", account{Balance: 30})
	})
}

// The log and every node's health name an entity that is stuck, until it recovers.
func TestProblems(t *testing.T) {
	setup{clients: 1}.run(t, func(t *testing.T, r *rig) {
		var broken atomic.Bool
		r.onAlarm(failWhile(&broken))
		r.do("sender", r.send("receiver", failWhile(&broken)))
		r.try(harness.Within(t, time.Second), "hung", sleep(30*time.Second))
		for range 4 {
			r.do("reset", wakeIn(0))
			r.try(harness.Within(t, time.Second), "late", sleep(2*time.Second))
			time.Sleep(4 * time.Second)
		}
		health := must(r.Node(1).Health(t.Context()))
		for _, key := range []string{"hung", "late", "reset", "sender"} {
			r.log.Want(t, "key="+key+" reason=")
			if !strings.Contains(fmt.Sprint(health.Problems), `"`+key+`" of kind "accounts"`) {
				t.Errorf("the problems %q do not name %s", health.Problems, key)
			}
		}
		broken.Store(false)
		r.do("late", read)
		time.Sleep(20 * time.Second)
		if must(r.Node(1).Health(t.Context())).Verdict != node.VerdictHealthy {
			t.Errorf("got %q after the recovery", must(r.Node(1).Health(t.Context())).Problems)
		}
	})
}

// A handler that takes long has an alert only after its deadline, and each sort of handler has only one alert.
func TestProblems_Alerts(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		released := make(chan struct{})
		defer close(released)
		hang := edit(func(*Entity[account]) { <-released })
		timeOut := func(ctx context.Context, _ *Entity[account]) error { return syncx.Await(ctx, nil) }
		wantAlerts := func(when string, want map[string]string) {
			t.Helper()
			got := map[string]string{}
			for _, f := range must(r.Node(0).Health(t.Context())).Findings {
				if _, isWanted := want[f.Key]; isWanted {
					got[f.Key] += f.Alert
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("%s: got the alerts %q, want %q", when, got, want)
			}
		}
		r.onAlarm(hang)
		r.do("alarm", wakeIn(0))
		r.do("sender", steps(r.send("message", hang), r.send("late message", timeOut)))
		go r.try(harness.Within(t, time.Second), "call", hang) // Stops with the handler.
		time.Sleep(40 * time.Second)
		wantAlerts("before the alarm's deadline", map[string]string{"alarm": "", "call": "OarlockWorkNotRunning"})
		time.Sleep(3 * time.Minute)
		wantAlerts("after all deadlines", map[string]string{
			"alarm": "OarlockAlarmsOverdue", "call": "OarlockWorkNotRunning", "message": "OarlockMessagesOverdue", "late message": "",
		})
	})
}

// If Serve ends before Shutdown, the other keys are still served. A handler that ignores its context but
// stays within DrainTimeout overlaps with no other.
func TestHandover_ServeEndsFirst(t *testing.T) {
	setup{replicas: 3, clients: 1, partitions: 1}.runBoth(t, func(t *testing.T, r *rig) {
		var running atomic.Int32
		slow := func(d time.Duration) script {
			return edit(func(*Entity[account]) {
				if running.Add(1) > 1 {
					t.Error("two handlers of a key overlap")
				}
				time.Sleep(d)
				running.Add(-1)
			})
		}
		first, next, i := r.start("a", slow(7*time.Second)), r.start("a", slow(time.Millisecond)), r.holder("a")
		go r.members[i].stop() // returns with the handler
		time.Sleep(time.Millisecond)
		go r.Node(i).Shutdown(t.Context()) // stops with the node
		if got := r.offer(45, 200*time.Millisecond, func(ctx context.Context, _ int) error { return r.try(ctx, "other", add(1)) }); got != 45 {
			t.Errorf("%d of 45 other calls succeeded", got)
		}
		expect(t, errors.Join(<-first, <-next), succeeded)
	})
}

// The refusal of an impatient call does not shorten the wait of other calls.
func TestCall_ImpatientCaller(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.start("a", sleep(6*time.Second))
		expect(t, r.try(harness.Within(t, 100*time.Millisecond), "a", read), refused, node.ErrOverloaded)
		expect(t, r.try(t.Context(), "a", read), succeeded)
	})
}

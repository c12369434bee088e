package entity

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// An alarm runs once, at the last time that was set, and leaves nothing in the index.
func TestAlarm_Times(t *testing.T) {
	setup{opts: Options{IdleTimeout: time.Second}}.runBoth(t, func(t *testing.T, r *rig) {
		began := time.Now()
		r.onAlarm(edit(func(e *Entity[account]) {
			e.State.Note += time.Since(began).Truncate(time.Second).String()
			due, _ := e.Firing()
			if e.Key() == "repeated" && e.State.Rung < 3 {
				e.SetAlarm(due.Add(time.Duration(e.State.Rung-1) * time.Second))
			}
		}))
		cases := map[string]struct {
			then script
			want string
		}{
			"plain":     {read, "4s"},
			"repeated":  {read, "4s4s5s"},
			"postponed": {wakeIn(6 * time.Second), "6s"},
			"advanced":  {wakeIn(2 * time.Second), "2s"},
			"past":      {edit(func(e *Entity[account]) { e.SetAlarm(time.Time{}) }), "0s"},
			"canceled":  {edit((*Entity[account]).CancelAlarm), ""},
			"deleted":   {edit((*Entity[account]).Delete), ""},
			"orphaned":  {read, ""},
		}
		for key, c := range cases {
			r.do(key, wakeIn(4*time.Second))
			r.do(key, c.then)
		}
		must(r.shard().Delete(t.Context(), keys.State("orphaned")))
		time.Sleep(10 * time.Second)
		for key, c := range cases {
			r.want(key, account{Rung: strings.Count(c.want, "s"), Note: c.want})
		}
		r.wantOnlyStates()
	})
}

func (r *rig) wantOnlyStates() {
	r.t.Helper()
	if left := slices.DeleteFunc(r.stored(), func(name string) bool { return name[0] == 's' }); len(left) > 0 {
		r.t.Errorf("the alarms have left %q", left)
	}
}

func (r *rig) wantOverdue(want ...string) {
	r.t.Helper()
	var got []string
	for _, a := range must(Overdue(r.t.Context(), r.Node(0), "accounts", 1)) {
		got = append(got, a.Key)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.t.Errorf("got the overdue alarms %q, want %q", got, want)
	}
}

// An alarm that fails, panics or hangs is retried with backoff under one ID, and delays no other.
func TestAlarm_Failures(t *testing.T) {
	setup{opts: Options{MaxAlarms: 2, AlarmTimeout: 5 * time.Second}}.run(t, func(t *testing.T, r *rig) {
		var ids sync.Map
		r.onAlarm(func(ctx context.Context, e *Entity[account]) error {
			if first, _ := ids.LoadOrStore(e.Key(), e.CallID()); first != e.CallID() {
				t.Errorf("%s: the ID has changed from %s to %s", e.Key(), first, e.CallID())
			}
			switch e.Key() {
			case "fails":
				return errFunds
			case "nil":
				return (*node.CompactedError)(nil)
			case "panics":
				panic("boom")
			case "hangs":
				<-ctx.Done()
			}
			return ctx.Err()
		})
		broken := []string{"fails", "hangs", "nil", "panics"}
		for _, key := range append(broken, "works") {
			r.do(key, wakeIn(time.Second))
		}
		time.Sleep(1100 * time.Millisecond)
		r.want("works", account{Rung: 1})
		time.Sleep(70 * time.Second)
		r.do("fails", add(1))
		if got := r.info("fails"); got.AlarmFailures != 7 || got.AlarmError != errFunds.Error() || time.Until(got.AlarmRetry) < 30*time.Second {
			t.Errorf("got %+v, want seven failures and a long pause", got)
		}
		r.wantOverdue(broken...)
		r.onAlarm(read)
		time.Sleep(70 * time.Second)
		for _, key := range broken {
			if got := r.do(key, read).Rung; got != 1 {
				t.Errorf("%s has %d completions, want 1", key, got)
			}
		}
		r.wantOnlyStates()
	})
}

// An alarm that a crash or a handover interrupts completes once, on the next holder.
func TestAlarm_Interrupted(t *testing.T) {
	setup{replicas: 3, clients: 1}.runBoth(t, func(t *testing.T, r *rig) {
		r.onAlarm(func(ctx context.Context, _ *Entity[account]) error {
			<-ctx.Done()
			return ctx.Err()
		})
		r.do("a", wakeIn(0))
		time.Sleep(time.Second)
		first := r.holder("a")
		if took := r.Shutdown(first); took > 8*time.Second {
			t.Errorf("the handover took %v", took)
		}
		r.Restart(first)
		time.Sleep(2 * time.Second)
		r.onAlarm(read)
		if got := r.info("a"); got.AlarmFailures != 0 || got.Alarm.IsZero() {
			t.Errorf("got %+v, want an alarm without failures", got)
		}
		r.Kill(r.holder("a"))
		r.open(first)
		time.Sleep(10 * time.Second)
		r.want("a", account{Rung: 1})
	})
}

// A new holder reads neither the entities nor the index entries whose alarms are not due.
func TestAlarm_Takeover(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		const many = 2*indexPage + 1
		harness.Concurrently(many, func(k int) { r.do(fmt.Sprint(k), wakeIn(10*time.Second)) })
		r.members[0].stop()
		var reads atomic.Int32
		remove := r.Node(0).AddObserver(node.Observer{Call: func(context.Context, node.Call) func(node.Outcome, error) {
			reads.Add(1)
			return nil
		}})
		serve(t, r.client().Kind)
		time.Sleep(5 * time.Second)
		remove()
		if reads.Load() != 4 {
			t.Errorf("the takeover made %d calls, want 4", reads.Load())
		}
		time.Sleep(6 * time.Second)
		if got := must(StatsOf(t.Context(), r.Node(0), "accounts")).Alarms; got != (Counts{OK: many}) {
			t.Errorf("got %+v, want %d completed alarms", got, many)
		}
	})
}

// States, results and alarms survive doublings, a backup and a restore. Alarms are then held.
func TestEntities_DoublingAndRestore(t *testing.T) {
	setup{partitions: 3}.run(t, func(t *testing.T, r *rig) {
		ctx, all := t.Context(), strings.Split("abcdefghijklmnop", "")
		check := func(rung int) {
			t.Helper()
			for _, key := range all {
				must(r.client().op.CallWithID(ctx, key, "id", r.number(add(1))))
				r.want(key, account{Balance: 1, Rung: rung})
			}
		}
		r.onAlarm(wakeIn(10 * time.Second))
		for _, key := range all {
			r.do(key, wakeIn(5*time.Second))
			r.do("distant "+key, wakeIn(time.Hour))
		}
		for _, size := range []int{6, 12} {
			expect(t, r.client().kind.opts.Pool.Resize(ctx, size), succeeded)
			check(0)
		}
		time.Sleep(6 * time.Second)
		check(1)
		var backup bytes.Buffer
		must(r.Node(0).Backup(ctx, &backup, nil))
		r.restore(&backup)
		time.Sleep(25 * time.Second)
		check(1)
		r.wantOverdue(all...)
		expect(t, r.Node(0).ResumeJobs(ctx), succeeded)
		time.Sleep(2 * time.Second)
		check(2)
		r.wantOverdue()
	})
}

// A due alarm does not sleep because its last writer's clock was a day ahead.
func TestAlarm_FastClock(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.members[0].stop()
		for key, failures := range map[string]uint32{"set": 0, "failed": 1} {
			record := &pb.Record{Alarm: &pb.Alarm{Due: time.Now().UnixNano(), Failures: failures}, Wake: time.Now().Add(24 * time.Hour).UnixNano()}
			harness.MustPut(t, r.shard(), keys.State(key), string(marshalStored(record)))
			harness.MustPut(t, r.shard(), keys.Marker(0, key), markerOf(record))
			harness.MustPut(t, r.shard(), keys.Wake(keyspace.Wake{At: record.Wake, Key: key}), "")
		}
		serve(t, r.client().Kind)
		time.Sleep(time.Second)
		r.want("set", account{Rung: 1})
		r.want("failed", account{Rung: 1})
		r.wantOnlyStates()
	})
}

// An alarm does not start from outdated memory. Its retry does not wait for a broken entity's backoff.
func TestAlarm_StaleMemory(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.onAlarm(edit(func(e *Entity[account]) {
			if e.State.Balance != 7 {
				t.Errorf("the alarm of %s ran with the outdated state %+v", e.Key(), e.State)
			}
		}))
		r.do("broken", wakeIn(time.Second))
		r.store("broken", "?", 0)
		r.do("a", wakeIn(30*time.Second))
		r.store("a", `{"Balance":7}`, 0)
		time.Sleep(31 * time.Second)
		r.want("a", account{Balance: 7, Rung: 1})
	})
}

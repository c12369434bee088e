package entity

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
)

// Handlers take turns for each key, and different keys run in parallel.
func TestCall_Turns(t *testing.T) {
	setup{clients: 1}.runBoth(t, func(t *testing.T, r *rig) {
		began := time.Now()
		harness.Concurrently(20, func(k int) {
			r.do(fmt.Sprint(k%4), edit(func(e *Entity[account]) {
				e.State.Balance++
				time.Sleep(time.Second)
			}))
		})
		if took := time.Since(began).Truncate(time.Second); took != 5*time.Second {
			t.Errorf("five calls of 1 s on each of four keys took %v, want 5 s", took)
		}
		for k := range 4 {
			r.want(fmt.Sprint(k), account{Balance: 5})
		}
	})
}

// Queued calls share a write, and the record keeps only the results that a caller may still need.
func TestCall_HotKey(t *testing.T) {
	setup{replicas: 3}.run(t, func(t *testing.T, r *rig) {
		harness.Concurrently(50, func(int) {
			for range 10 {
				r.do("a", add(1))
			}
		})
		if got := r.record("a"); got.Version > 100 || len(got.Value) > 50*50 {
			t.Errorf("500 calls took %d writes and left %d bytes, want at most 100 and 2,500", got.Version, len(got.Value))
		}
		r.do("a", add(1))
		if len(r.record("a").Value) > 150 {
			t.Errorf("after the burst the record has %d bytes, want at most 150", len(r.record("a").Value))
		}
		r.want("a", account{Balance: 501})

		// These results exceed a transaction, first in number and then in size.
		harness.Concurrently(300, func(k int) {
			expect(t, errOf(r.members[0].op.CallWithID(t.Context(), "b", fmt.Sprint(k/2), r.number(add(1)))), succeeded)
		})
		note := strings.Repeat("x", 60_000)
		r.do("b", edit(func(e *Entity[account]) { e.State.Note = note }))
		harness.Concurrently(20, func(int) { r.do("b", add(1)) })
		if got := r.do("b", read).Balance; got != 170 {
			t.Errorf("got a balance of %d, want 170", got)
		}
	})
}

// A read, an error and a panic write nothing, and leave the state and the alarm as they were.
func TestCall_ChangesNothing(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.do("a", add(5))
		before := r.record("a").Mod
		for want, s := range map[error]script{
			errFunds:         add(-100),
			call.ErrPanic:    edit(func(e *Entity[account]) { e.Delete(); panic("boom") }),
			node.ErrTooLarge: edit(func(e *Entity[account]) { e.State.Note = strings.Repeat("x", MaxState) }),
		} {
			expect(t, r.try(t.Context(), "a", func(ctx context.Context, e *Entity[account]) error {
				e.State.Balance++
				e.SetAlarm(time.Now())
				return s(ctx, e)
			}), failed, want)
		}
		time.Sleep(time.Second)
		r.want("a", account{Balance: 5})
		r.do("new", edit((*Entity[account]).Delete))
		r.want("new", account{})
		if got := r.stored(); r.record("a").Mod != before || len(got) != 1 {
			t.Errorf("got the records %q, want only the unchanged s/a", got)
		}
	})
}

// An idempotency key gives the first answer across restarts and Delete, until it expires. A deleted
// entity then has no record.
func TestCallWithID(t *testing.T) {
	setup{opts: Options{KeepResults: resultLifetime}}.run(t, func(t *testing.T, r *rig) {
		once := func(id string, s script) (account, error) {
			return r.client().op.CallWithID(t.Context(), "a", id, r.number(s))
		}
		expect(t, errOf(once("out", add(-5))), failed, errFunds)
		expect(t, errOf(once("in", func(context.Context, *Entity[account]) error { return node.ErrUnknown })), unknown)
		expect(t, errOf(once("in", func(context.Context, *Entity[account]) error { return node.ErrOverloaded })), refused, node.ErrOverloaded)
		must(once("in", add(10)))
		expect(t, errOf(once("out", add(-5))), failed, errFunds)
		r.do("a", wakeIn(time.Hour))
		r.do("a", edit((*Entity[account]).Delete))
		r.Kill(0)
		r.Restart(0)
		r.open(0)
		time.Sleep(resultLifetime - 20*time.Second)
		if got := must(once("in", add(99))); got.Balance != 10 || r.info("a").Exists {
			t.Errorf("the repeated call returned %+v, want the first result and no entity", got)
		}
		time.Sleep(30 * time.Second)
		if len(r.stored()) > 0 {
			t.Errorf("a deleted entity has left %q", r.stored())
		}
		must(once("in", add(7))) // The entity is still in memory, with the revision of its expired record.
		r.want("a", account{Balance: 7})
	})
}

// A cycle within one chain fails at once. Two chains that wait for each other end by the deadline.
func TestCall_Cycles(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		via := func(key string, s script) script {
			return func(ctx context.Context, _ *Entity[account]) error {
				time.Sleep(10 * time.Millisecond)
				return r.try(ctx, key, s)
			}
		}
		expect(t, r.try(harness.Within(t, time.Second), "a", via("a", add(1))), failed, ErrCycle)
		expect(t, r.try(harness.Within(t, time.Second), "a", via("b", via("a", add(1)))), failed, ErrCycle)
		harness.Concurrently(2, func(k int) { // The chain with the earlier deadline makes way for the other.
			err := r.try(harness.Within(t, time.Second<<k), fmt.Sprint(k), via(fmt.Sprint(1-k), read))
			if k == 0 {
				harness.WantErr(t, "a deadlock", err, node.ErrOverloaded)
			} else {
				expect(t, err, succeeded)
			}
		})
		var detached context.Context
		r.do("0", via("1", func(ctx context.Context, _ *Entity[account]) error {
			detached = context.WithoutCancel(ctx)
			return nil
		}))
		expect(t, r.try(detached, "1", read), succeeded)
	})
}

// A stuck entity refuses further calls, and other entities still answer.
func TestCall_Overload(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.start("a", edit(func(*Entity[account]) { time.Sleep(time.Second) }))
		var rejected atomic.Int32
		harness.Concurrently(maxQueued, func(int) {
			if err := r.try(t.Context(), "a", read); err != nil {
				expect(t, err, refused, node.ErrOverloaded)
				expect(t, r.try(harness.Within(t, 100*time.Millisecond), "b", add(1)), succeeded)
				rejected.Add(1)
			}
		})
		if rejected.Load() != 1 {
			t.Errorf("%d calls were refused, want 1", rejected.Load())
		}
	})
}

// Bad arguments, and callers that disagree with the holder, get errors that name the cause.
func TestCall_BadInput(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		ctx, n, k := t.Context(), r.Node(0), r.client().Kind
		expect(t, r.try(ctx, "", read), refused, node.ErrInvalid)
		expect(t, r.try(ctx, strings.Repeat("k", MaxKey+1), read), refused, node.ErrTooLarge)
		expect(t, errOf(r.client().op.CallWithID(ctx, "a", "", 0)), refused, node.ErrInvalid)
		expect(t, errOf(Define[account, string, int](k, "run", nil).Call(ctx, "a", "text")), refused, node.ErrInvalid)
		expect(t, errOf(Define[account, int, int](k, "run", nil).Call(ctx, "a", r.number(add(1)))), unknown, node.ErrBadValue)
		expect(t, errOf(Define[account, int, int](k, "absent", nil).Call(ctx, "a", 0)), refused, call.ErrNoHandler)
		expect(t, k.Serve(ctx), refused, node.ErrConflict)
		expect(t, errOf(Open[int](ctx, nil, "x", nil)), refused, node.ErrInvalid)
		expect(t, errOf(Open[int](ctx, n, "a/b", nil)), refused, node.ErrInvalid)
		for _, o := range []Options{
			{KeepResults: time.Minute}, {MaxMemory: -1}, {IdleTimeout: -1}, {MaxAlarms: -1}, {AlarmTimeout: -1},
			{Errors: []error{nil}}, {Errors: []error{errFunds, errFunds}},
		} {
			expect(t, errOf(Open[int](ctx, n, "x", &o)), refused, node.ErrInvalid)
		}

		// The longest names fit into a key. A state that JSON can write but not read is not stored.
		type state struct{ Err error }
		long := must(Open[state](ctx, n, strings.Repeat("n", maxName), nil))
		serve(t, long)
		set, key := Define(long, "set", func(_ context.Context, e *Entity[state], poison bool) (bool, error) {
			e.SetAlarm(time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))
			if poison {
				e.State.Err = errFunds
			}
			return e.Exists(), nil
		}), strings.Repeat("\xff/", MaxKey/2)
		expect(t, errOf(set.Call(ctx, key, true)), failed, node.ErrBadValue)
		if must(set.CallWithID(ctx, key, key, false)) || must(Inspect(ctx, n, long.Name(), key)).Alarm.Year() != 2262 {
			t.Error("the entity existed after a failed call, or its distant alarm has overflowed")
		}
	})
}

// A kind keeps its first placement, and kinds share a pool.
func TestOpen_Placement(t *testing.T) {
	setup{partitions: 2, clients: 1}.run(t, func(t *testing.T, r *rig) {
		ctx, n, shared := t.Context(), r.Node(0), &Options{Pool: r.members[0].kind.opts.Pool}
		must(Open[int](ctx, n, "plain", nil))
		expect(t, errOf(Open[int](ctx, n, "plain", shared)), refused, ErrMismatch)
		expect(t, errOf(Open[account](ctx, n, "accounts", nil)), refused, ErrMismatch)
		expect(t, errOf(Open[account](ctx, n, "accounts", &Options{Pool: must(pool.Open(ctx, n, "q", 2))})), refused, ErrMismatch)
		expect(t, errOf(Open[account](ctx, r.Node(1), "accounts", shared)), refused, node.ErrInvalid)

		shared.Codec = call.Bytes
		logs := must(Open[[]byte](ctx, n, "logs", shared))
		stop, write := serve(t, logs), Define(logs, "write", func(_ context.Context, e *Entity[[]byte], b []byte) ([]byte, error) {
			e.State = append(e.State, b...)
			return e.State, nil
		})
		r.do("a", add(1))
		must(write.Call(ctx, "a", []byte("x")))
		if got := string(must(write.Call(ctx, "a", []byte("y")))); got != "xy" {
			t.Errorf("got %q, want xy", got)
		}
		stop()
		r.want("a", account{Balance: 1})
		if got := fmt.Sprint(must(Kinds(ctx, n))); got != "[{accounts p} {logs p} {plain }]" {
			t.Errorf("got the kinds %s", got)
		}
	})
}

// A record that is full of results still serves reads, and a caller frees its own results.
func TestCall_FullRecord(t *testing.T) {
	setup{clients: 1}.run(t, func(t *testing.T, r *rig) {
		lanes := []*pb.Lane{{Lane: 1, Reply: &pb.Reply{Body: make([]byte, maxResultTable)}}}
		full := &pb.Record{Callers: []*pb.Caller{{Id: r.members[0].kind.caller.id, Expires: resultLifetime.Milliseconds(), Lanes: lanes}}}
		harness.MustPut(t, r.shard(), keys.State("a"), string(marshalStored(full)))
		expect(t, r.try(t.Context(), "a", add(1)), refused, node.ErrOverloaded)
		r.want("a", account{})
		expect(t, errOf(r.members[0].op.Call(t.Context(), "a", r.number(add(1)))), succeeded)
		r.do("a", add(1))
	})
}

// A call that is being retried neither adopts its context's cause nor holds up its handler's ownership.
// The kind cannot be served again before every handler has returned.
func TestCall_Interrupted(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		k := r.client().Kind
		absent := Define[account, int, int](k, "absent", nil)
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(node.ErrUnknown) })
		expect(t, errOf(absent.Call(ctx, "a", 0)), refused, context.Canceled)

		inner := make(chan error, 1)
		r.start("a", func(ctx context.Context, _ *Entity[account]) error {
			inner <- errOf(absent.Call(ctx, "b", 0))
			time.Sleep(20 * time.Second)
			return nil
		})
		go r.members[0].stop() // returns with the handler
		expect(t, <-inner, refused, call.ErrDraining)
		time.Sleep(15 * time.Second)
		expect(t, k.Serve(harness.Within(t, time.Second)), refused, node.ErrConflict)
	})
}

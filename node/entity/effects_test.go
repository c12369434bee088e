package entity

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
)

// A restored alarm repeats the IDs of its firings, whatever its times are. Alarms have their hold.
func TestAlarm_IDs(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		var charged sync.Map
		r.onAlarm(func(ctx context.Context, e *Entity[account]) error {
			if got := max(node.OwnershipOf(ctx).Token(), pool.FromContext(ctx).Token()); got != e.Token() {
				t.Errorf("the alarm's context has the token %d, want %d", got, e.Token())
			}
			charged.Store(e.CallID(), nil)
			if e.State.Rung < 3 {
				e.SetAlarm(time.Now().Add(time.Second))
			}
			return nil
		})
		request := r.number(wakeIn(0))
		subscribe := func(rung int) {
			must(r.client().op.CallWithID(t.Context(), "b", "id", request))
			r.await("a", account{Rung: 3}, 10*time.Second)
			r.await("b", account{Rung: rung}, 10*time.Second)
		}
		var backup bytes.Buffer
		r.do("a", wakeIn(time.Second))
		must(r.Node(0).Backup(t.Context(), &backup, nil))
		subscribe(3)
		r.restore(&backup)
		expect(t, r.Node(0).ResumeJobs(t.Context()), succeeded)
		subscribe(3)
		r.shard().DeletePrefix(t.Context(), string(keys)+"r/") // The idempotency key expires.
		subscribe(4)
		if got := len(maps.Collect(charged.Range)); got != 7 {
			t.Errorf("seven alarms had %d IDs", got)
		}
	})
}

// The results of an alarm's or a message's calls, also indirect calls, expire only after it has completed.
func TestCallWithID_OutlastsCause(t *testing.T) {
	setup{opts: Options{KeepResults: resultLifetime}}.run(t, func(t *testing.T, r *rig) {
		once := func(key string, s script) script {
			return func(ctx context.Context, e *Entity[account]) error {
				return errOf(r.client().op.CallWithID(ctx, key, e.CallID()+"/fee", r.number(s)))
			}
		}
		var broken atomic.Bool
		fail := failWhile(&broken)
		r.onAlarm(steps(once("fees", add(1)), fail))
		r.do("a", wakeIn(0))
		r.do("b", r.send("c", once("d", steps(once("fees", add(10)), func(ctx context.Context, e *Entity[account]) error {
			if fail(ctx, e) != nil {
				return node.ErrUnknown
			}
			return nil
		}))))
		time.Sleep(resultLifetime + releaseInterval + 10*time.Second)
		broken.Store(false)
		time.Sleep(3*time.Minute + releaseInterval)
		r.want("a", account{Rung: 1})
		r.want("fees", account{Balance: 11})
		for record := range must(r.shard().List(t.Context(), string(keys), &node.ListOptions{To: keys.State("")})).All() {
			if record.TTL != resultLifetime {
				t.Errorf("%s has the TTL %v, want KeepResults", record.Key, record.TTL)
			}
		}
	})
}

// A transient failure is not recorded as the answer.
func TestCallWithID_TransientFailures(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.store("newer", "{}", 1)
		method := call.Method[int, int]{Name: "m"}
		must(method.Handle(r.Node(0), func(context.Context, string, int) (int, error) { return 0, node.ErrNoQuorum }))
		for id, fail := range map[string]func(context.Context) error{
			"unknown": func(context.Context) error { return node.ErrUnknown },
			"quorum":  func(context.Context) error { return node.ErrNoQuorum },
			"timeout": func(context.Context) error { return context.DeadlineExceeded },
			"version": func(ctx context.Context) error { return r.try(ctx, "newer", read) },
			"read":    func(ctx context.Context) error { return errOf(r.client().Read(ctx, "newer")) },
			"method":  func(ctx context.Context) error { return errOf(method.Call(ctx, r.Node(0), "k", 0)) },
			"request": func(ctx context.Context) error {
				return errOf(Define[account, string, int](r.client().Kind, "run", nil).Call(ctx, "b", ""))
			},
		} {
			_, err := r.client().op.CallWithID(t.Context(), "a", id, r.number(func(ctx context.Context, _ *Entity[account]) error {
				return errors.Join(errFunds, fail(ctx))
			}))
			if again := errOf(r.client().op.CallWithID(t.Context(), "a", id, r.number(add(1)))); !errors.Is(err, errFunds) || again != nil {
				t.Errorf("%s: got %v and then %v, want the declared error and then success", id, err, again)
			}
		}
	})
}

// No value is altered silently: not a state, a request, a result, a message or a typed record.
func TestValues(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		type state struct {
			Value   any
			scratch int
		}
		ctx, n := t.Context(), r.Node(0)
		k := must(Open[state](ctx, n, "loose", nil))
		serve(t, k)
		var value any
		var op *Operation[any, any]
		op = Define(k, "op", func(ctx context.Context, e *Entity[state], where any) (any, error) {
			e.State.scratch++
			switch where {
			case "result":
				return value, nil
			case "message":
				return nil, op.Send(ctx, "b", value)
			}
			e.State.Value = value
			return nil, nil
		})
		method, typed := call.Method[any, any]{Name: "m"}, node.Typed[any]{Shard: r.shard()}
		must(method.Handle(n, func(context.Context, string, any) (any, error) { return value, nil }))
		for _, value = range []any{"caf\xe9", map[string]any{"n": int64(1<<53 + 1)}} {
			for _, where := range []string{"state", "result", "message"} {
				expect(t, errOf(op.Call(ctx, "a", where)), failed, node.ErrBadValue)
			}
			expect(t, errOf(op.Call(ctx, "a", value)), refused, node.ErrBadValue)
			expect(t, errOf(method.Call(ctx, n, "a", value)), refused, node.ErrBadValue)
			expect(t, errOf(method.Call(ctx, n, "a", nil)), failed, node.ErrBadValue)
			expect(t, errOf(typed.Put(ctx, "k", value, nil)), refused, node.ErrBadValue)
		}
		harness.MustPut(t, r.shard(), "k", "[9007199254740993]")
		expect(t, errOf(typed.Update(ctx, "k", func(old any, _ bool) (any, error) { return old, nil })), refused, node.ErrBadValue)
		value = "café"
		must(op.Call(ctx, "a", "state"))
		if must(k.Read(ctx, "a")).Value != value {
			t.Error("a state with a scratch field was not stored")
		}
		must(node.Typed[state]{Shard: r.shard()}.Put(ctx, "k", state{}, nil))
		time.Sleep(time.Second)
		r.log.Want(t, "kind=loose")
		r.log.Want(t, "value=state type=entity.state fields=scratch")
		r.log.Want(t, "value=record type=entity.state fields=scratch")
	})
}

// A handler's goroutine may call the entity, also indirectly and before the handler has returned.
func TestCall_FromGoroutine(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		for key, s := range map[string]script{
			"a": add(1),
			"b": func(ctx context.Context, _ *Entity[account]) error { return r.try(ctx, "a", add(1)) },
			"c": steps(sleep(2*time.Second), func(ctx context.Context, _ *Entity[account]) error { return r.try(ctx, "a", add(1)) }),
		} {
			result := make(chan error)
			r.do("a", func(ctx context.Context, _ *Entity[account]) error {
				go func() { result <- r.try(context.WithoutCancel(ctx), key, s) }() // stops with the call
				time.Sleep(time.Second)
				return nil
			})
			expect(t, <-result, succeeded)
		}
		r.want("a", account{Balance: 3})
	})
}

// The ID of an alarm depends on its call and request, and not on the alarms that have run before.
func TestAlarm_IDOfReplayedCall(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		set := edit(func(e *Entity[account]) {
			e.SetAlarm(time.Now().Add(time.Hour))
			e.State.Note = hex.EncodeToString(e.inv.alarm.Id)
		})
		idAfter := func(before script, request int) string {
			r.shard().DeletePrefix(t.Context(), string(keys))
			r.do("a", before)
			time.Sleep(time.Second)
			return must(r.client().op.CallWithID(t.Context(), "a", "id", request)).Note
		}
		request := r.number(set)
		if first, again, other := idAfter(wakeIn(0), request), idAfter(read, request), idAfter(read, r.number(set)); first != again || again == other {
			t.Errorf("got the IDs %s, %s and %s, want only the first two to be equal", first, again, other)
		}
	})
}

//go:build integration

package entity

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
)

func (r *rig) backlog() int { return must(StatsOf(r.t.Context(), r.Node(0), "accounts")).Backlog }

// wantProblem checks that node 0 reports a problem with the given text, or none if it is empty.
func (r *rig) wantProblem(text string) {
	r.t.Helper()
	if got := strings.Join(must(r.Node(0).Health(r.t.Context())).Problems, "\n"); !strings.Contains(got, text) || text == "" && got != "" {
		r.t.Errorf("got the problems %q, want %q", got, text)
	}
}

// keyIn returns a key of a shard.
func (r *rig) keyIn(shard int, prefix string) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(prefix, i); r.Node(0).Shard(key).ID() == shard {
			return key
		}
	}
}

// stopShard keeps a shard of a single node without an owner.
func (r *rig) stopShard(shard int) {
	harness.MustPut(r.t, r.Node(0).ShardAt(shard), "awake", "") // A sleeping shard bypasses the gate.
	r.gate.down.Store(uint64(shard))
	r.Await("the end of the ownership", func() bool { return r.Owner(shard) < 0 })
}

// limitBacklog lowers the limits of node 0. Call it before the first message.
func (r *rig) limitBacklog(pair, kind int) {
	r.do("a", edit(func(e *Entity[account]) { e.inv.t.dispatcher.limits = backlogLimits{pair, kind} }))
}

// fill repeats a call until the backlog refuses it, and returns how often it has succeeded.
func (r *rig) fill(key string, s script) int {
	r.t.Helper()
	for count := range 1000 {
		if err := r.try(r.t.Context(), key, s); err != nil {
			expect(r.t, err, refused, node.ErrOverloaded)
			return count
		}
		time.Sleep(10 * time.Millisecond)
	}
	r.t.Fatal("the backlog has no limit")
	return 0
}

// A backlog that has filled up during an outage drains, although its handlers send more messages.
func TestBacklog_Drains(t *testing.T) {
	for name, limits := range map[string]backlogLimits{"Pair": {pair: 4, kind: 1000}, "Kind": {pair: 1000, kind: 12}} {
		t.Run(name, func(t *testing.T) {
			setup{}.runBoth(t, func(t *testing.T, r *rig) {
				r.limitBacklog(limits.pair, limits.kind)
				var outage, want = new(atomic.Bool), 0
				drain := func() {
					t.Helper()
					outage.Store(false)
					r.await("a", account{Balance: want}, 2*time.Minute)
					time.Sleep(time.Second)
				}
				then := func(next script) script { return steps(failWhile(outage), next) }
				count := r.send("a", add(1))

				want += r.fill("a", r.send("a", then(count)))
				drain()
				want += 2 * r.fill("a", r.send("a", then(steps(count, count))))
				drain()
				want += r.fill("a", r.send("b", then(func(ctx context.Context, _ *Entity[account]) error { return r.try(ctx, "a", r.send("b", count)) })))
				drain()
				// Relays fill a cycle beyond the limit for calls, and then push back on their callers.
				want += r.fill("x", r.send("a", r.send("a", then(count))))
				drain()
				want += r.fill("x", r.send("a", r.send("b", then(count))))
				want += r.fill("y", r.send("b", r.send("a", then(r.send("b", count)))))
				drain()
			})
		})
	}
}

// Work from outside that arrives as messages leaves room for the handlers that empty the backlog.
func TestBacklog_FilledByRelays(t *testing.T) {
	for name, limits := range map[string]backlogLimits{"Pair": {pair: 4, kind: 1000}, "Kind": {pair: 1000, kind: 16}} {
		t.Run(name, func(t *testing.T) {
			setup{}.runBoth(t, func(t *testing.T, r *rig) {
				const orders = 40
				r.limitBacklog(limits.pair, limits.kind)
				var outage atomic.Bool
				work := steps(failWhile(&outage), sleep(time.Millisecond), r.send("log", add(1)), r.send("a", add(1)))
				shops := must(Open[int](t.Context(), r.Node(0), "shops", &Options{Pool: r.client().kind.opts.Pool}))
				order := Define(shops, "order", func(ctx context.Context, _ *Entity[int], _ int) (int, error) {
					return 0, r.send("a", steps(sleep(time.Millisecond), r.send("a", work)))(ctx, nil)
				})
				serve(t, shops)
				for range orders {
					must(order.Call(t.Context(), "shop", 0))
					time.Sleep(10 * time.Millisecond)
				}
				outage.Store(false)
				r.await("a", account{Balance: orders}, time.Minute)
				r.await("log", account{Balance: orders}, time.Second)
			})
		})
	}
}

// Handlers that keep multiplying messages are stopped and reported, even if they ignore the refusal.
func TestBacklog_Multiplying(t *testing.T) {
	for name, limits := range map[string]backlogLimits{"Pair": {pair: 1, kind: 1000}, "Kind": {pair: 1000, kind: 10}} {
		t.Run(name, func(t *testing.T) {
			setup{}.run(t, func(t *testing.T, r *rig) {
				r.limitBacklog(limits.pair, limits.kind)
				var double script
				double = func(ctx context.Context, e *Entity[account]) error {
					time.Sleep(100 * time.Millisecond)
					_ = r.send("a", double, double)(ctx, e)
					return nil
				}
				r.do("a", double)
				time.Sleep(30 * time.Second)
				if got := r.backlog(); got > 20+maxDelivery {
					t.Errorf("got a backlog of %d, want at most 20 and one delivery", got)
				}
				r.wantProblem("fill the backlog")
			})
		})
	}
}

// Messages that wait for a stalled backup leave room for calls.
func TestDelivery_StalledBackup(t *testing.T) {
	setup{shards: 2}.run(t, func(t *testing.T, r *rig) {
		stall := sync.OnceFunc(func() {
			r.do("first", r.send("b", add(1)))
			time.Sleep(time.Second)
			for from := range 110 {
				var sends []script
				for to := range maxSends {
					sends = append(sends, r.send(fmt.Sprint(from%10, "/", to), add(1)))
				}
				r.do(fmt.Sprint(from), steps(sends...))
			}
			time.Sleep(1100 * time.Millisecond)
			expect(t, r.try(harness.Within(t, 100*time.Millisecond), "idle", add(1)), succeeded)
			if got := r.backlog(); got != 11_001 {
				t.Errorf("got %d waiting messages, want all 11,001", got)
			}
		})
		must(r.Node(0).Backup(t.Context(), io.Discard, &node.BackupOptions{Progress: func(node.BackupProgress) { stall() }}))
		r.Disk(0).Slow(50 * time.Millisecond) // Each sync of a file in memory is expensive, so let the writes share them.
		r.await("9/99", account{Balance: 11}, 10*time.Second)
	})
}

// A call waits for few messages, however many senders its entity has.
func TestDelivery_CallsGetTurns(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		harness.Concurrently(200, func(k int) { r.do(fmt.Sprint(k), r.send("hot", steps(sleep(50*time.Millisecond), add(1)))) })
		for range 10 {
			expect(t, r.try(harness.Within(t, 250*time.Millisecond), "hot", read), succeeded)
		}
		r.await("hot", account{Balance: 200}, 11*time.Second)
	})
}

// The receipts from a shard that is down delay no messages from other shards, even if they are many.
func TestDelivery_PastSenderDown(t *testing.T) {
	for _, past := range []int{1, 500} {
		t.Run(fmt.Sprint(past), func(t *testing.T) {
			setup{shards: 2}.run(t, func(t *testing.T, r *rig) {
				long := strings.Repeat("k", 700)
				gone, from, to := r.keyIn(2, long), r.keyIn(1, long), r.keyIn(1, "to")
				for batch := range slices.Chunk(slices.Repeat([]script{read}, past), maxSends) {
					r.do(gone, r.send(to, batch...))
				}
				r.stopShard(2)
				for range 60 {
					r.do(from, r.send(to, slices.Repeat([]script{add(1)}, 10)...))
					time.Sleep(100 * time.Millisecond)
				}
				r.await(to, account{Balance: 600}, 200*time.Millisecond)
			})
		})
	}
}

// A first message to a kind that the node has opened does not need the shard that lists the kinds.
func TestDelivery_KindsDown(t *testing.T) {
	setup{shards: 2, partitions: 2}.runBoth(t, func(t *testing.T, r *rig) {
		ctx, n, o := t.Context(), r.Node(0), &Options{}
		if r.partitions > 0 {
			o.Pool = must(pool.Open(ctx, n, "post", 2))
		}
		down := n.Shard(keyspace.Kinds).ID()
		key, mail := r.keyIn(3-down, "k"), must(Open[int](ctx, n, "mail", o))
		echo := Define(mail, "echo", func(ctx context.Context, _ *Entity[int], _ int) (int, error) { return 0, r.send(key, add(1))(ctx, nil) })
		serve(t, mail)
		time.Sleep(2 * time.Second)
		r.stopShard(down)
		r.do(key, func(ctx context.Context, _ *Entity[account]) error { return echo.Send(ctx, key, 0) })
		r.await(key, account{Balance: 1}, time.Second)
	})
}

// A message that has taken effect is neither listed nor blamed while the next message hangs.
func TestDelivery_BlamesTheHangingMessage(t *testing.T) {
	setup{replicas: 3, shards: 3, opts: Options{AlarmTimeout: 15 * time.Second}}.runBoth(t, func(t *testing.T, r *rig) {
		from, to := r.keyIn(1, "a"), "b"
		for r.holder(to) == r.holder(from) {
			to += "b"
		}
		hang := r.number(edit(func(*Entity[account]) { <-t.Context().Done() }))
		r.do(from, steps(r.send(to, add(1)), func(ctx context.Context, _ *Entity[account]) error { return r.client().op.Send(ctx, to, hang) }))
		for failures := range 2 {
			time.Sleep(11 * time.Second)
			if got := r.overdue(); len(got) != 1 || string(got[0].Request) != fmt.Sprint(hang) || got[0].Failures != failures {
				t.Errorf("got %+v, want only request %d with %d failures", got, hang, failures)
			}
		}
	})
}

// A message that has taken effect is not blamed if the write of the next message fails.
func TestDelivery_BlamesTheUnwrittenMessage(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		r.gate.OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if harness.WritesTo(e, keys.State("b")) {
				r.Disk(0).Low(true)
			}
			return next()
		})
		// The first attempt must end before the sender looks at the receipts of a slow delivery.
		untilFull := sync.OnceFunc(func() { time.Sleep(slowAfter * 9 / 10) })
		second := r.number(steps(edit(func(*Entity[account]) { untilFull() }), add(10)))
		time.Sleep(slowAfter / 2)
		r.do("a", steps(r.send("b", add(1)), func(ctx context.Context, _ *Entity[account]) error { return r.client().op.Send(ctx, "b", second) }))
		time.Sleep(overdueAfter + time.Second)
		r.await("b", account{Balance: 1}, 0)
		if got := r.overdue(); len(got) != 1 || string(got[0].Request) != fmt.Sprint(second) {
			t.Errorf("got %+v, want only request %d", got, second)
		}
		r.gate.OnPropose(nil)
		r.Disk(0).Low(false)
		r.await("b", account{Balance: 11}, time.Minute)
	})
}

// Messages to a kind that nobody serves are a problem until they arrive. The wait is no failure of
// their handler.
func TestDelivery_Unserved(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		mail := must(Open[Message](t.Context(), r.Node(0), "mail", &Options{Pool: r.client().kind.opts.Pool}))
		write := Define(mail, "write", func(_ context.Context, e *Entity[Message], _ int) (int, error) {
			e.State, _ = e.Message()
			return 0, nil
		})
		r.do("a", func(ctx context.Context, _ *Entity[account]) error { return write.Send(ctx, "b", 0) })
		time.Sleep(65 * time.Second)
		r.wantProblem(`its messages to mail "b" cannot be delivered`)
		r.log.Want(t, "cannot be delivered")
		serve(t, mail)
		time.Sleep(5 * time.Second)
		r.wantProblem("")
		if got := must(mail.Read(t.Context(), "b")); got.FromKind != "accounts" || got.From != "a" || got.Failures != 0 {
			t.Errorf("got %+v, want a message from accounts a without failures", got)
		}
	})
}

// The end of Serve leaves no delivered message behind, and neither does a crash with an empty backlog.
func TestBacklog_EndOfServe(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		r.do("a", r.send("b", add(1)))
		for r.backlog() > 0 {
			time.Sleep(time.Millisecond)
		}
		r.wantOnlyStates()
		r.do("a", r.send("b", add(1)))
		time.Sleep(removalDelay / 2)
		r.members[0].stop()
		r.wantOnlyStates()
	})
}

// A message whose write never commits is no part of the backlog, and leaves the memory.
func TestBacklog_LostWrite(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		var c *dispatcher
		r.do("a", steps(add(1), edit(func(e *Entity[account]) { c = e.inv.t.dispatcher })))
		r.gate.OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if harness.WritesTo(e, keys.State("a")) {
				r.Disk(0).Low(true)
				return raft.ErrOutcomeUnknown
			}
			return next()
		})
		expect(t, <-r.start("a", r.send("b", add(1))), unknown)
		r.gate.OnPropose(nil)
		time.Sleep(time.Second)
		if got := r.backlog(); got != 0 {
			t.Errorf("got a backlog of %d, want 0", got)
		}
		r.Disk(0).Low(false)
		time.Sleep(15 * time.Second)
		if got := c.weight.Load(); got != 0 {
			t.Errorf("got %d queued messages, want 0", got)
		}
		r.want("b", account{})
	})
}

// A handler can give up after some failures, which a new holder goes on counting.
func TestEntity_Message(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		var runs atomic.Int32
		giveUp := func(_ context.Context, e *Entity[account]) error {
			m, ok := e.Message()
			e.State = account{Balance: int(runs.Add(1)), Note: m.From}
			if ok && m.Failures < 4 {
				return errFunds
			}
			return nil
		}
		r.do("a", steps(giveUp, r.send("b", giveUp)))
		time.Sleep(time.Second)
		r.members[0].stop()
		r.open(0)
		r.await("b", account{Balance: 1 + 5, Note: "a"}, 5*time.Second)
	})
}

// DiscardAll frees a pair at once, whether its first message fails or hangs, and spares other pairs.
func TestDiscardAll(t *testing.T) {
	setup{}.runBoth(t, func(t *testing.T, r *rig) {
		hang := func(ctx context.Context, _ *Entity[account]) error { <-ctx.Done(); return ctx.Err() }
		for to, first := range map[string]script{"fails": add(-1), "hangs": hang} {
			var broken atomic.Bool
			r.do("a", steps(r.send(to, first), r.send("beside "+to, failWhile(&broken), note("kept"))))
			r.do("other", r.send(to, failWhile(&broken), note("kept")))
			for range 3 {
				r.do("a", r.send(to, slices.Repeat([]script{note("!")}, maxSends)...))
			}
			if got := must(DiscardAll(t.Context(), r.Node(0), "accounts", "a", "accounts", to)); got != 1+3*maxSends {
				t.Errorf("%s: discarded %d messages, want %d", to, got, 1+3*maxSends)
			}
			expect(t, errOf(DiscardAll(t.Context(), r.Node(0), "accounts", "a", "accounts", to)), refused, node.ErrNotFound)
			broken.Store(false)
			r.do("a", r.send(to, add(1)))
			r.await(to, account{Balance: 1, Note: "kept"}, 3*time.Second)
			r.await("beside "+to, account{Note: "kept"}, time.Second)
		}
	})
}

// The manual's recipe for many receivers pays each of them once, also across a crash.
func TestSend_FanOut(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		const receivers = 250
		var payFrom func(first int) script
		payFrom = func(first int) script {
			page := []script{sleep(time.Second)}
			for i := first; i < receivers; i++ {
				if i-first == 99 {
					return steps(steps(page...), r.send("payer", payFrom(i)))
				}
				page = append(page, add(-1), r.send(fmt.Sprint(i), add(1)))
			}
			return steps(page...)
		}
		r.do("payer", steps(add(receivers), payFrom(0)))
		r.Kill(0)
		r.Restart(0)
		r.open(0)
		for i := range receivers {
			r.await(fmt.Sprint(i), account{Balance: 1}, 10*time.Second)
		}
		r.want("payer", account{})
	})
}

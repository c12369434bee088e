//go:build integration

package entity

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Through crashes, partitions and a rolling restart, every call succeeds and counts once. A handler's
// own calls do not fail because of a handover, and count once under the handler's call ID.
func TestCall_Faults(t *testing.T) {
	setup{replicas: 3, clients: 1}.runBoth(t, func(t *testing.T, r *rig) {
		var stop atomic.Bool
		var calls [3]atomic.Int64
		var wg sync.WaitGroup
		deposit := func(ctx context.Context, e *Entity[account]) error {
			e.State.Balance++
			time.Sleep(100 * time.Millisecond)
			return errOf(r.client().op.CallWithID(ctx, "total", e.CallID(), r.number(add(1))))
		}
		for k := range 2 * len(calls) {
			wg.Go(func() { // stops with the flag
				for ; !stop.Load(); calls[k/2].Add(1) {
					r.do(fmt.Sprint(k/2), deposit)
				}
			})
		}
		for round, end := range []func(int){r.Kill, func(i int) { r.Shutdown(i) }, func(i int) { r.Shutdown(i) }} {
			time.Sleep(2 * time.Second)
			i := r.holder(fmt.Sprint(round))
			end(i)
			time.Sleep(2 * time.Second)
			r.Restart(i)
			r.open(i)
		}
		r.Isolate(0)
		time.Sleep(8 * time.Second)
		r.Heal()
		stop.Store(true)
		wg.Wait()
		total := 0
		for k := range calls {
			r.want(fmt.Sprint(k), account{Balance: int(calls[k].Load())})
			total += int(calls[k].Load())
		}
		r.want("total", account{Balance: total})
	})
}

// A call whose reply is lost gets its recorded result from the next holder, whatever its size.
func TestCall_LostReply(t *testing.T) {
	setup{replicas: 3, clients: 1}.run(t, func(t *testing.T, r *rig) {
		var runs atomic.Int32
		var results []<-chan error
		for key, f := range map[string]func(*Entity[account]){
			"small":   func(e *Entity[account]) { e.State.Balance++ },
			"large":   func(e *Entity[account]) { e.State.Note = strings.Repeat("x", 2*maxInlineResults) },
			"deleted": (*Entity[account]).Delete,
		} {
			r.do(key, add(1))
			results = append(results, r.start(key, edit(func(e *Entity[account]) {
				runs.Add(1)
				f(e)
				time.Sleep(200 * time.Millisecond)
			})))
		}
		denied := r.start("empty", func(context.Context, *Entity[account]) error {
			time.Sleep(200 * time.Millisecond)
			return errFunds
		})
		r.PartitionOneWay(0, 3)
		time.Sleep(400 * time.Millisecond)
		r.Kill(0)
		for _, result := range results {
			expect(t, <-result, succeeded)
		}
		if runs.Load() != 3 {
			t.Errorf("three calls ran %d handlers", runs.Load())
		}
		expect(t, <-denied, failed, errFunds)
		if !harness.Has(t, r.shard(), keys.State("empty")) {
			t.Error("the failure of a retried call was not recorded")
		}
	})
}

// A first attempt that arrives after its retry has failed, or after its caller has moved on, does
// not run.
func TestCall_DelayedAttempt(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		send := func(seq, floor uint64, lane uint32, retry bool, s script, want pb.Reply_Status) {
			t.Helper()
			k, reply := r.client().kind, &pb.Reply{}
			q := &pb.Request{Operation: "run", Body: fmt.Append(nil, r.number(s)), Caller: []byte("c"), Seq: seq, Floor: floor, Lane: lane, Uncertain: retry}
			reply.UnmarshalVT(must(k.method.Call(t.Context(), k.target, "a", must(q.MarshalVT()))))
			if reply.Status != want {
				t.Errorf("call %d: got %v, want %v", seq, reply, want)
			}
		}
		send(2, 1, 1, true, add(-5), pb.Reply_FAILED)
		r.do("a", add(100))
		send(2, 1, 1, false, add(-5), pb.Reply_FAILED)
		send(3, 1, 1, false, add(1), pb.Reply_OK) // replaces the lane's result
		send(2, 1, 1, false, add(-5), pb.Reply_UNKNOWN)
		send(1, 1, 0, false, add(1), pb.Reply_OK)
		send(4, 4, 0, false, add(1), pb.Reply_OK) // raises the floor
		send(3, 1, 1, false, add(1), pb.Reply_UNKNOWN)
		r.want("a", account{Balance: 103})
	})
}

// No read and no error leaves before the changes that it saw have committed. If they fail, it runs again.
func TestCall_AnswersWaitForCommit(t *testing.T) {
	setup{replicas: 3, clients: 1}.run(t, func(t *testing.T, r *rig) {
		r.do("a", add(5))
		b := r.blockWrites("a")
		expect(t, r.try(harness.Within(t, 50*time.Millisecond), "a", add(-5)), unknown)
		reading, withdrawal := r.start("a", read), r.start("a", add(-2))
		time.Sleep(100 * time.Millisecond)
		if len(reading)+len(withdrawal) > 0 {
			t.Error("an answer has left before the write that it saw")
		}
		r.Isolate(0)
		expect(t, <-reading, succeeded)
		expect(t, <-withdrawal, succeeded)
		b.Release()
		r.Heal()
		time.Sleep(2 * time.Second)
		r.want("a", account{Balance: 3})
	})
}

// While a write's outcome is unknown, no handler runs for its key. Retries end before results expire.
func TestCall_UnknownWrite(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.do("a", add(1))
		b, began := r.blockWrites("a"), time.Now()
		expect(t, <-r.start("a", add(10)), unknown)
		if took := time.Since(began); took > resultLifetime/2 {
			t.Errorf("the retries went on for %v", took)
		}
		var seen atomic.Int64
		next := r.start("a", edit(func(e *Entity[account]) { seen.Store(int64(e.State.Balance)) }))
		if seen.Load() != 0 {
			t.Error("a handler ran before the write was settled")
		}
		b.Release()
		expect(t, <-next, succeeded)
		if seen.Load() != 11 {
			t.Errorf("the next handler saw %d, want 11", seen.Load())
		}
	})
}

// A holder that has not heard of another writer neither answers from its memory nor overwrites.
func TestCall_StaleMemory(t *testing.T) {
	setup{clients: 1, partitions: 1, servers: []int{1}}.run(t, func(t *testing.T, r *rig) {
		r.do("a", add(1))
		for balance, s := range map[int]script{100: read, 200: add(1), 300: add(-250)} {
			r.store("a", fmt.Sprintf(`{"Balance":%d}`, balance), 0)
			want := &Entity[account]{State: account{Balance: balance}}
			s(t.Context(), want)
			if got := r.do("a", s); got != want.State {
				t.Errorf("got %+v, want %+v", got, want.State)
			}
		}
	})
}

// A write that is on its way during a forced release is fenced, and the call runs again under the
// next token with the same ID.
func TestCall_ForcedRelease(t *testing.T) {
	setup{clients: 1, partitions: 1, servers: []int{1}}.run(t, func(t *testing.T, r *rig) {
		r.do("a", add(1))
		old := r.info("a").Token
		r.Delay(0, 1, 100*time.Millisecond, 0)
		var ids []string
		result := r.start("a", edit(func(e *Entity[account]) { e.State.Balance, ids = int(e.Token()), append(ids, e.CallID()) }))
		expect(t, r.Node(0).ShardAt(1).ForceRelease(t.Context(), "oarlock/pool/p/1/000000", old), succeeded)
		expect(t, <-result, succeeded)
		if got := r.do("a", read).Balance; got <= int(old) || len(ids) != 2 || ids[0] != ids[1] {
			t.Errorf("the call committed under token %d after the runs %q, want a token above %d and the same ID twice", got, ids, old)
		}
	})
}

// A nearly full disk refuses changes, and allows reads and Delete. Alarms complete afterwards.
func TestCall_NoSpace(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.do("a", wakeIn(20*time.Second))
		r.do("b", wakeIn(time.Hour))
		r.Disk(0).Low(true)
		time.Sleep(22 * time.Second)
		expect(t, r.try(t.Context(), "a", add(1)), refused, node.ErrNoSpace)
		r.want("a", account{})
		harness.Concurrently(40, func(k int) {
			if k%2 == 0 {
				r.do("b", edit((*Entity[account]).Delete))
			} else if err := r.try(t.Context(), "b", add(1)); err != nil { // It succeeds if a Delete follows in its batch.
				expect(t, err, refused, node.ErrNoSpace)
			}
		})
		r.Disk(0).Low(false)
		time.Sleep(30 * time.Second)
		r.want("a", account{Rung: 1})
	})
}

// A full disk, which keeps a write from being settled, does not stop reads. They see a late commit.
func TestCall_UnknownWriteAndNoSpace(t *testing.T) {
	setup{}.run(t, func(t *testing.T, r *rig) {
		r.do("a", add(1))
		b := r.blockWrites("a")
		result := r.start("a", add(10))
		r.Disk(0).Low(true)
		expect(t, <-result, unknown, node.ErrNoSpace)
		r.want("a", account{Balance: 1})
		b.Release()
		time.Sleep(time.Second)
		r.want("a", account{Balance: 11})
	})
}

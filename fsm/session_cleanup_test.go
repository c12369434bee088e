package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// format2 returns an owned shard at format 2 that removes step records per operation. Zero selects
// the real step.
func format2(t testing.TB, step int) *shard {
	s := newShard(t, Options{FirstVersion: 2, sweepStep: step, compactStep: 2 * step})
	s.claim("a", 1)
	return s
}

// long returns a value that is stored separately.
func long(s string) string { return s + strings.Repeat(".", minSeparate) }

// ephemerals opens a session with n ephemeral records. It skips the checks after each entry.
func (s *shard) ephemerals(node string, n int, value string) Token {
	id := s.session(node)
	for i := 0; i < n; {
		var ops []*fsmpb.Op
		for ; i < n && len(ops) < 1000; i++ {
			ops = append(ops, by(id, uint64(i+1), uint64(i), ephemeralOp(id, 0, fmt.Sprintf("%s/%06d", node, i), value)))
		}
		s.raw(batchEntry(s.stamp, ops...))
	}
	return id
}

// applied applies one batch without the checks after each entry.
func (s *shard) applied(ops ...*fsmpb.Op) Applied {
	s.index++
	done, err := s.m.Apply([]Entry{{s.index, encode(s.t, batchEntry(s.stamp, ops...))}})
	if err != nil || done[0].Err != nil {
		s.t.Fatalf("apply: %v, %+v", err, done)
	}
	return done[0]
}

// No entry removes more than one step of a large session's records. Readers see all of them vanish
// at once, and Changes reports them only when their revision is complete.
func TestMachine_EndSessions_InSteps(t *testing.T) {
	const n = 2*sweepStep + 100
	s := format2(t, 0)
	id := s.ephemerals("e", n, "v")
	end := s.m.Revision() + 1
	removed := 0
	for op := endOp(id); op.GetSweep() == nil || s.m.NeedsSweep(); op = sweepOp() {
		if op.GetSweep() != nil && removed < n {
			page, err := s.m.Changes(ChangesQuery{From: end})
			if err != nil || len(page.Changes) > 0 || page.Next != end || page.Revision != end-1 || s.m.Complete() != end-1 {
				t.Fatalf("changes of an incomplete revision: got %d up to %d, %v; complete up to %d", len(page.Changes), page.Next, err, s.m.Complete())
			}
		}
		incomplete := removed < n
		a := s.applied(op, putOp("other", "v"), compactOp(end+1))
		if len(a.Events) > sweepStep+2 || a.Completed != (incomplete && s.m.Complete() > end) {
			t.Fatalf("got %d events, completed %v, want at most one step", len(a.Events), a.Completed)
		}
		for _, e := range a.Events {
			if e.Deleted && e.Revision == end {
				removed++
			}
		}
		if got := values(t, s.m, 0, "", 0); got != "other=v" {
			t.Fatalf("after %d removals: got %.50s, want no record of the session", removed, got)
		}
		if _, err := s.m.Get(fmt.Appendf(nil, "e/%06d", n-1)); !errors.Is(err, ErrNotFound) {
			t.Fatalf("last record: got %v, want ErrNotFound", err)
		}
		if removed < n {
			if page, err := s.m.List(ListQuery{At: end - 1}); err != nil || len(page.Records) != n {
				t.Fatalf("before the end: got %d records, %v, want %d", len(page.Records), err, n)
			}
		}
	}
	if removed != n || s.m.Oldest() != end+1 {
		t.Errorf("removed %d records, history from %d; want %d, %d", removed, s.m.Oldest(), n, end+1)
	}
	checkMirror(t, s.m)
	checkHistory(t, s.m)
}

// At format 1 a session ends in one step, and Sweep is refused.
func TestMachine_EndSessions_Format1(t *testing.T) {
	s := newShard(t, Options{sweepStep: 1, compactStep: 2})
	s.claim("a", 1)
	s.do(endOp(s.ephemerals("e", 5, long("v"))))
	if got := stored(t, s.db, s.m.keyspace.gen, kindRecord, kindRecord); len(got) > 0 || s.m.NeedsSweep() || s.m.Takes(sweepOp()) {
		t.Errorf("got records %q, needs sweep %v, takes it %v", got, s.m.NeedsSweep(), s.m.Takes(sweepOp()))
	}
}

// format2Op returns a random operation that favours large sessions and long values.
func (g *generator) format2Op() *fsmpb.Op {
	id := g.anySession()
	g.seqs[id]++
	seq, value := g.seqs[id], g.pick("1", long(fmt.Sprint(g.index)), strings.Repeat("0", minSeparate))
	switch n := g.r.IntN(24); {
	case id == 12345 || n == 0 && g.m.state.sessionsByAge.len() < 2:
		g.opened++
		return openOp(fmt.Sprint("n", g.opened), 1, 5e9)
	case n < 3:
		return endOp(id, g.anySession())
	case n == 3:
		return sweepOp()
	case n < 9:
		var parts []*fsmpb.TxnOp
		for _, key := range []string{"k", "l", "l/1", "l/2", "m/1", "m/1/2"} {
			if g.r.IntN(3) > 0 {
				parts = append(parts, part(ephemeralOp(0, 0, key, value)))
			}
		}
		return by(id, seq, seq-1, txnOp(nil, parts...))
	case n < 11:
		return ttlOp(g.key(), value, 2)
	}
	return by(id, seq, seq-1, g.configOp(id, seq))
}

// A shard that is raised to format 2 gives the same results and reads as one that stays at format
// 1, where values are copied and nothing is left for Sweep. So do its snapshots.
func TestFormat2_BehavesLikeFormat1(t *testing.T) {
	for seed := range uint64(underRace(2, 1)) {
		p := newPast(t, 200+seed, 0)
		s := newShard(t, Options{sweepStep: 1, compactStep: 2})
		s.claim("a", 1)
		unfinished := 0
		for i := range 150 {
			if i == 30 {
				s.do(raiseOp(2))
			}
			op := p.format2Op()
			if c := op.GetCompact(); c != nil {
				c.Oldest = min(c.Oldest, uint64(s.m.Complete()+1))
			}
			got := s.do(op)[0]
			if op.GetSweep() == nil {
				if want := p.do(op)[0]; !proto.Equal(want, got) {
					t.Fatalf("seed %d, %v: got %v, want %v", seed, op, got, want)
				}
			}
			p.states = append(p.states[:p.m.Revision()], allRecords(t, p.m, p.m.keyspace.gen))
			p.checkGets(s.m)
			if s.m.state.counters.cleanups > 0 && i%5 == 0 {
				unfinished++
				r := newShard(t, Options{})
				if err := r.m.Restore(bytes.NewReader(stream(t, s.m)), nil); err != nil {
					t.Fatal(err)
				}
				p.checkRecords(s.m)
				p.checkRecords(r.m)
			}
		}
		for s.m.NeedsSweep() {
			s.do(sweepOp())
		}
		p.check(s.m)
		if unfinished < 3 {
			t.Errorf("seed %d: only %d checks met an unfinished ending", seed, unfinished)
		}
	}
}

// checkGets compares the current record and the history of each key with the model's machine.
func (p *past) checkGets(m *Machine) {
	for _, key := range []string{"k", "l", "l/1", "l/2", "m/1", "m/1/2"} {
		want, wantErr := p.m.Get([]byte(key))
		if got, err := m.Get([]byte(key)); !errors.Is(err, wantErr) || !same(got, want) || got.Age != want.Age {
			p.t.Fatalf("get %q: got %+v, %v, want %+v, %v", key, got, err, want, wantErr)
		}
		before := Revision(p.r.Uint64N(2)) * p.mod()
		was, _, _ := p.m.History([]byte(key), before, 2)
		if got, _, err := m.History([]byte(key), before, 2); err != nil || fmt.Sprint(lines(got)) != fmt.Sprint(lines(was)) {
			p.t.Fatalf("history of %q before %d: %v (-want +got):\n%s", key, before, err, cmp.Diff(lines(was), lines(got)))
		}
	}
}

// Replicas at format 2 agree on every result and on the state, whatever their batching, caches,
// deferred writes, crashes and snapshots.
func TestFormat2_Replay(t *testing.T) {
	g := &generator{shard: newShard(t, Options{sweepStep: 1, compactStep: 2}), r: rand.New(rand.NewPCG(7, 2)), seqs: map[Token]uint64{}}
	var es []Entry
	var want []Applied
	add := func(e *fsmpb.Entry) {
		want = append(want, g.entry(e))
		es = append(es, Entry{g.index, encode(t, e)})
	}
	add(claimEntry(&fsmpb.Claim{Node: "a", Incarnation: 1, Term: 1, Lease: 1}))
	for i := range underRace(150, 60) {
		ops := []*fsmpb.Op{g.format2Op(), g.format2Op(), putOp(g.key(), long(fmt.Sprint(i)))}[g.r.IntN(3):]
		if i == 20 {
			ops = append(ops, raiseOp(2))
		}
		add(batchEntry(g.m.Claim().Token, ops...))
	}
	for i, o := range []Options{{Recent: 1}, {Lag: 64 << 10}, {Lag: 64 << 10, Recent: 4 << 10}} {
		o.sweepStep, o.compactStep = 1, 2
		p := &replica{t: t, r: rand.New(rand.NewPCG(7, uint64(i))), id: 1, options: o}
		p.open(vfs.NewCrashableMem())
		p.follow(g.shard, es, want)
		p.close()
	}
}

// A listing from before a session's end keeps showing the session's records while Sweep removes
// them between its pages.
func TestMachine_List_DuringSweep(t *testing.T) {
	s := format2(t, 2)
	id := s.ephemerals("e", 9, "v")
	at := s.m.Revision()
	s.do(endOp(id), putOp("z", "later"))
	for i := range 8 {
		key := fmt.Sprintf("e/%06d", i)
		if got := values(t, s.m, at, key, 1); got != key+"=v" {
			t.Fatalf("page %d: got %q, want %s=v", i, got, key)
		}
		s.do(sweepOp())
	}
}

// BenchmarkMachine_EndLargeSession reports the longest entry of the end of a session with 100,000
// records.
func BenchmarkMachine_EndLargeSession(b *testing.B) {
	for range b.N {
		b.StopTimer()
		s := format2(b, 0)
		op := endOp(s.ephemerals("e", 100_000, "value"))
		b.StartTimer()
		longest := 0.0
		for ; op.GetSweep() == nil || s.m.NeedsSweep(); op = sweepOp() {
			began := b.Elapsed()
			s.applied(op)
			longest = max(longest, (b.Elapsed()-began).Seconds()*1000)
		}
		b.ReportMetric(longest, "ms/longest-entry")
	}
}

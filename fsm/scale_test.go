package fsm

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// own requests a lock that only this session uses.
func own(id Token) *fsmpb.Op { return lockOp(id, 2, fmt.Sprint("lock/", id)) }

// crowded requests a permit, with a Grace, that half of the sessions get and the others wait for.
func crowded(id Token) *fsmpb.Op {
	op := permitOp(id, 2, "crowded", 50_000)
	op.GetLock().Grace, op.GetLock().MaxHold = 1, 1
	return op
}

// crowd returns a shard with n sessions on ten nodes. Each session has made one request.
func crowd(t testing.TB, n int, ask func(Token) *fsmpb.Op) (*Machine, Token, []Token) {
	t.Helper()
	m, err := Open(openDB(t, vfs.NewMem()), 7, 3, Options{})
	if err != nil {
		t.Fatal(err)
	}
	s := &shard{}
	apply := func(e *fsmpb.Entry) Applied {
		done, err := m.Apply([]Entry{{m.Applied() + 1, encode(t, e)}})
		if err != nil {
			t.Fatal(err)
		}
		return done[0]
	}
	s.stamp = apply(claimEntry(&fsmpb.Claim{Node: "owner", Incarnation: 1, Term: 1, Lease: 1})).Claim.Current.Token
	var ids []Token
	for len(ids) < n {
		var opens, locks []*fsmpb.Op
		for i := range min(1000, n-len(ids)) {
			op := openOp(fmt.Sprint(len(ids)+i), 1, 5*time.Second)
			op.GetOpenSession().Node = fmt.Sprintf("0c6a1e8e-6a5f-4c39-9d0e-%012d", i%10)
			opens = append(opens, op)
		}
		for _, res := range apply(batchEntry(s.stamp, opens...)).Results {
			ids = append(ids, Token(res.Token))
			locks = append(locks, by(Token(res.Token), 2, 1, ask(Token(res.Token))))
		}
		apply(batchEntry(s.stamp, locks...))
	}
	return m, s.stamp, ids
}

// The cost of ending many sessions depends on their number, not on the total number of sessions.
// The lists stay consistent.
func TestMachine_EndSessions_Many(t *testing.T) {
	m, stamp, ids := crowd(t, 3000, own)
	for _, some := range [][]Token{ids[1000:2000], ids[:10], ids[2500:], ids[10:1000]} {
		done, err := m.Apply([]Entry{{m.Applied() + 1, encode(t, batchEntry(stamp, endOp(some...)))}})
		if err != nil || done[0].Results[0].Status != fsmpb.Result_OK {
			t.Fatalf("end: got %+v, %v", done, err)
		}
		checkMirror(t, m)
	}
	n, members := 0, 0
	for s := range m.state.sessionsByAge.all {
		if s.id != ids[2000+n] {
			t.Fatalf("session %d: got %d, want %d", n, s.id, ids[2000+n])
		}
		n++
	}
	for _, x := range m.state.nodes {
		members += x.sessions.len()
	}
	if n != 500 || m.state.sessionsByAge.len() != 500 || members != 500 || len(m.state.locks) != 500 {
		t.Errorf("left: got %d sessions, %d counted, %d with nodes, %d locks; want 500", n, m.state.sessionsByAge.len(), members, len(m.state.locks))
	}
}

// Finished locks, elections, jobs and sessions leave nothing in memory or storage.
//
// See https://github.com/hashicorp/consul/issues/1427.
func TestMachine_IdleNamesLeaveNoState(t *testing.T) {
	s := owned(t)
	keys := func() (n int) {
		if err := eachRecord(s.db, s.m.keyspace.gen, func([]byte, []byte) error { n++; return nil }); err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := keys()
	for i := range 60 {
		id := s.session(fmt.Sprint("n", i))
		name := fmt.Sprint("name", i)
		graced := lockOp(id, 6, "g"+name)
		graced.GetLock().Grace, graced.GetLock().MaxHold = 1, 1
		res := s.do(lockOp(id, 1, name), permitOp(id, 2, "s"+name, 2), allOp(id, 3, "a"+name, "b"+name),
			lockOf(fsmpb.Lock_ELECTION, id, 4, name), lockOf(fsmpb.Lock_JOB, id, 5, name), graced)
		s.do(unlockOp(0, 0, name, res[0].Token), permitsOp("s"+name, 3), unlockOp(0, 0, "s"+name, res[1].Token),
			unlockOp(0, 0, "b"+name, res[2].Token), doneOp(0, 0, name, res[4].Token, "r", time.Second, 0), forgetOp(name, 0))
		s.do(endOp(id), graceOp(fsmpb.Lock_LOCK, "g"+name, res[5].Token))
	}
	if got := keys(); got != before {
		t.Errorf("stored: got %d records, want the %d there were before", got, before)
	}
	st := s.m.state
	if n := len(st.sessions) + len(st.nodes) + len(st.nonces) + len(st.locks) + st.lockIndex.tree.Len() + len(st.lockIndex.unsorted) + len(st.jobs) + len(st.sessionsByAge.list) +
		len(st.timedHolds.list) + len(st.lockDelays.list) + len(st.retainedJobs.list); n != 0 {
		t.Errorf("in memory: got %d things, want none", n)
	}
}

// BenchmarkMachine_Sessions measures the memory of a session with one lock, which must not exceed 1
// KiB. It also measures ending 10,000 of 100,000 sessions in one entry, which must finish within
// 100 ms.
func BenchmarkMachine_Sessions(b *testing.B) {
	const all, some = 100_000, 10_000
	for name, ask := range map[string]func(Token) *fsmpb.Op{"own": own, "crowded": crowded} {
		b.Run(name, func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				m, stamp, ids := crowd(b, all, ask)
				e := Entry{m.Applied() + 1, encode(b, batchEntry(stamp, endOp(ids[:some]...)))}
				size := float64(stateBytes(b, m)) / all
				b.ReportMetric(size, "B/session")
				if size > 1024 {
					b.Errorf("%.0f bytes a session, want at most 1024", size)
				}
				b.StartTimer()
				begin := time.Now()
				if _, err := m.Apply([]Entry{e}); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(time.Since(begin).Microseconds())/1000, "ms/end-of-10000")
			}
		})
	}
}

// BenchmarkMachine_JobDone measures the completion of a job that one session waits for 60,000
// times.
func BenchmarkMachine_JobDone(b *testing.B) {
	const waits = 60_000
	for range b.N {
		b.StopTimer()
		s := owned(b)
		id := s.session("n")
		tok := s.want(fsmpb.Result_OK, jobOp(id, 1, "j")).Token
		for seq := uint64(2); seq < waits; {
			var ops []*fsmpb.Op
			for range 1000 {
				ops = append(ops, jobOp(id, seq, "j"))
				seq++
			}
			s.raw(batchEntry(s.stamp, ops...))
		}
		e := Entry{s.m.Applied() + 1, encode(b, batchEntry(s.stamp, doneOp(0, 0, "j", tok, "r", 0, 0)))}
		b.StartTimer()
		if _, err := s.m.Apply([]Entry{e}); err != nil {
			b.Fatal(err)
		}
	}
}

// stateBytes returns how much memory is freed when the machine drops its state. The machine is
// intact but unusable afterwards.
func stateBytes(b *testing.B, m *Machine) int64 {
	sp := m.keyspace.gen
	var with, without runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&with)
	m.state = nil
	runtime.GC()
	runtime.ReadMemStats(&without)
	st, _, err := load(m.db, sp, Version)
	if err != nil {
		b.Fatal(err)
	}
	m.state = st
	return int64(with.HeapAlloc) - int64(without.HeapAlloc)
}

// A claim writes the same amount with many sessions as with none, regardless of its wait and of how
// cold the sessions are. Otherwise applying it could outlast its own lease.
func TestMachine_Claim_WritesNoSession(t *testing.T) {
	m, _, _ := crowd(t, 300, own)
	for term, waited := range []time.Duration{time.Second, 0, time.Second, time.Second, time.Second} {
		x := m.newApplyBatch(m.keyspace.gen)
		x.out = &Applied{}
		q := &fsmpb.Claim{Node: "next", Incarnation: 1, Term: uint64(term) + 2, Lease: 1, Replaces: uint64(m.Claim().Token), Waited: int64(waited)}
		if err := x.claim(q); err != nil || !x.out.Claim.Accepted || len(x.behind.sessions) != 0 || x.batch.Count() > 2 {
			t.Errorf("claim %d: %v, accepted %v, writes %d sessions and %d records, want none and 2 at most", term, err, x.out.Claim.Accepted, len(x.behind.sessions), x.batch.Count())
		}
		if err := x.commit(); err != nil {
			t.Fatal(err)
		}
	}
	checkMirror(t, m)
}

// BenchmarkMachine_Claim measures a claim over 100,000 sessions that are cold already.
func BenchmarkMachine_Claim(b *testing.B) {
	m, _, _ := crowd(b, 100_000, own)
	term := uint64(1)
	for b.Loop() {
		term++
		q := &fsmpb.Claim{Node: "next", Incarnation: 1, Term: term, Lease: 1, Replaces: uint64(m.Claim().Token), Waited: 1}
		if done, err := m.Apply([]Entry{{m.Applied() + 1, encode(b, claimEntry(q))}}); err != nil || !done[0].Claim.Accepted {
			b.Fatalf("claim: got %+v, %v", done, err)
		}
	}
}

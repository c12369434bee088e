//go:build integration

package fsm

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// answers performs reads of every kind, chosen by r, and returns the results as text.
func answers(m *Machine, r *rand.Rand) (all []string) {
	say := func(what string, got ...any) { all = append(all, fmt.Sprintf("%s: %+v", what, got)) }
	recently := func() Revision { return m.Revision() + 2 - Revision(r.Uint64N(min(uint64(m.Revision())+2, 12))) }
	for _, key := range []string{"k", "l", "l/1", "l/2", "m/1", "m/1/2"} {
		rec, err := m.Get([]byte(key))
		say("get "+key, rec, err)
		if r.IntN(3) == 0 {
			rec, err = m.GetAt([]byte(key), recently())
			say("get formerly "+key, rec, err)
			cs, next, err := m.History([]byte(key), 0, 4)
			say("history of "+key, lines(cs), next, err)
		}
	}
	for _, at := range []Revision{0, recently()} {
		page, err := m.List(ListQuery{At: at, Limit: r.IntN(5), Reverse: r.IntN(2) == 0})
		say("list", page, err)
		for _, to := range []string{"l\x00", "m"} {
			page, err = m.List(ListQuery{From: []byte("l"), To: []byte(to), At: at, Limit: 1, Count: true})
			say("list a range", page, err)
		}
		cs, err := m.Changes(ChangesQuery{From: recently(), Skip: r.Uint32N(2), Limit: r.IntN(5)})
		say("changes", lines(cs.Changes), cs.Next, cs.Skip, cs.Revision, err)
	}
	for x, err := range m.Expiring {
		say("expiring", x, err)
	}
	return all
}

// After each entry, a machine whose storage lags returns the same results and reads as one that
// writes immediately, however small its record cache is.
func TestMachine_Lag_Records(t *testing.T) {
	for seed := range nightly[uint64](2, 6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			g := newGenerator(t, 200+seed)
			g.rarely = func(op *fsmpb.Op) bool {
				return op.GetLock() != nil || op.GetOpenSession() != nil && g.m.state.sessionsByAge.len() > 2
			}
			s := newShard(t, Options{Lag: 1 << 20, Recent: []int{0, 4 * recordBytes}[seed%2]})
			lagged := 0
			for i := range uint64(500) {
				e := g.next()
				want := g.entry(e)
				got, err := s.m.Apply([]Entry{{g.index, encode(t, e)}})
				if err != nil || outcome(got[0]) != outcome(want) {
					t.Fatalf("entry %d: got %+v, %v, want %s", g.index, got, err, outcome(want))
				}
				if len(s.m.loadPending()) > 0 {
					lagged++
				}
				wanted := answers(g.m, rand.New(rand.NewPCG(seed, i)))
				for k, got := range answers(s.m, rand.New(rand.NewPCG(seed, i))) {
					if got != wanted[k] {
						t.Fatalf("after entry %d:\ngot  %s\nwant %s", g.index, got, wanted[k])
					}
				}
			}
			if got, want := hash(t, s.m), hash(t, g.m); got != want || lagged < 30 {
				t.Errorf("got the hash %x, want %x; records lagged after %d entries, want 30 or more", got, want, lagged)
			}
		})
	}
}

// If storage is written while a slow reader is on its way to it, the reader finds the newest state,
// which another reader may already have seen.
func TestMachine_Lag_LateReader(t *testing.T) {
	s, _ := lagging(t, 1<<20)
	s.lazily(putOp("k", "1"))
	before := s.m.loadPending()
	s.do(putOp("k", "2"))
	s.m.pending.Store(&before)
	rec, err := s.m.Get([]byte("k"))
	page, lerr := s.m.List(ListQuery{})
	cs, cerr := s.m.Changes(ChangesQuery{From: 1})
	if err != nil || lerr != nil || cerr != nil || string(rec.Value) != "2" || page.Revision != 2 || string(page.Records[0].Value) != "2" || len(cs.Changes) != 2 {
		t.Errorf("got %+v, %v; the listing %+v, %v; the changes %q, %v; want revision 2 in all", rec, err, page, lerr, lines(cs.Changes), cerr)
	}
}

// A view shows one instant, regardless of writes while it is in use.
func TestMachine_Lag_ViewStays(t *testing.T) {
	s, _ := lagging(t, 1<<20)
	s.do(putOp("a", "1"))
	s.lazily(putOp("b", "1"))
	if err := s.m.withCurrentView(func(v view) error {
		s.do(putOp("a", "2"), putOp("c", "2"))
		page, err := v.list(ListQuery{At: v.counters.revision}, &s.m.deletions)
		if len(page.Records) != 2 || string(page.Records[0].Value) != "1" {
			t.Errorf("got %+v, want a and b as they were", page)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// Concurrently with Apply and Flush, readers of every kind see whole entries, everything applied
// before they began, and never less than another reader has seen.
func TestMachine_Lag_BesideApply(t *testing.T) {
	s, _ := lagging(t, 5*entryBytes)
	var seen atomic.Int64
	put := func(n int64) {
		value := strconv.FormatInt(n, 10)
		s.raw(batchEntry(s.stamp, putOp("a", value), putOp("b", value)))
	}
	put(0)
	note := func(n int64) {
		for was := seen.Load(); was < n && !seen.CompareAndSwap(was, n); was = seen.Load() {
		}
	}
	var over atomic.Bool
	var readers sync.WaitGroup
	for name, read := range map[string]func(least int64) (a, b Record, err error){
		"Get": func(int64) (Record, Record, error) {
			rec, err := s.m.Get([]byte("b"))
			return rec, rec, err
		},
		"List": func(int64) (Record, Record, error) {
			page, err := s.m.List(ListQuery{})
			if err != nil {
				return Record{}, Record{}, err
			}
			return page.Records[0], page.Records[1], s.m.Flush()
		},
		"Changes": func(least int64) (Record, Record, error) {
			page, err := s.m.Changes(ChangesQuery{From: Revision(2*least + 1)})
			if n := len(page.Changes); n >= 2 && page.Changes[n-1].Revision == Revision(2*least)+Revision(n) {
				return page.Changes[n-2].Record, page.Changes[n-1].Record, err
			}
			return Record{}, Record{}, fmt.Errorf("a gap in %q: %w", lines(page.Changes), err)
		},
	} {
		readers.Go(func() { // stops at the end
			for !over.Load() {
				least := seen.Load()
				a, b, err := read(least)
				n, _ := strconv.ParseInt(string(b.Value), 10, 64)
				if err != nil || n < least || string(a.Value) != string(b.Value) {
					t.Errorf("%s: got %q and %q, %v, after %d was seen", name, a.Value, b.Value, err, least)
					return
				}
				note(n)
			}
		})
	}
	for n := range underRace[int64](3000, 300) {
		put(n + 1)
		note(n + 1)
	}
	over.Store(true)
	readers.Wait()
}

// The read-ahead for a DeletePrefix does not overwrite a record that has not reached storage yet.
func TestMachine_Lag_ReadAhead(t *testing.T) {
	s, _ := lagging(t, 1<<20)
	s.do(putOp("k", "1"))
	s.lazily(putOp("k", "2"))
	if got := s.do(casOp("k", 2, "3"), prefixOp("k"))[0]; got.Status != fsmpb.Result_OK {
		t.Errorf("swap at the last revision: got %v", got)
	}
}

// A record's age is written after the change that created the record.
func TestMachine_Lag_AgeOfNewRecord(t *testing.T) {
	s := owned(t)
	s.do(ttlOp("k", "v", time.Minute), ageOp(ref("k", 1, time.Second)))
	if rec, err := s.m.Get([]byte("k")); err != nil || rec.Age != time.Second {
		t.Errorf("got %+v, %v, want an age of 1s", rec, err)
	}
}

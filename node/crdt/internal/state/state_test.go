package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/crdt/internal/crdtpb"
)

func newState(kind Kind, id uint64, lifetime time.Duration) *State {
	return New(Config{Kind: kind, Writer: id, Lifetime: lifetime, MaxKeys: 100, MaxEntries: 10_000})
}

// repair transfers what the digests show to be missing, in small pages. It is interrupted after the
// given number of pages, unless that is negative.
func repair(t testing.TB, to, from *State, pages int, now time.Duration) {
	t.Helper()
	digest := from.Digest()
	slices.SortFunc(digest, func(a, b *crdtpb.Version) int { return cmp.Compare(a.Writer, b.Writer) })
	for _, v := range digest {
		if !Ahead(v, to.Version(v.Writer)) {
			continue
		}
		for c := (&crdtpb.Cursor{Writer: v.Writer, Base: to.Through(v.Writer)}); c != nil && pages != 0; pages-- {
			d := from.Page(c, 100, now)
			must(t, to.Merge(d, now))
			c = d.Next
		}
	}
}

// describe lists the unexpired entries, each with the value of its key.
func describe(s *State, now time.Duration) (all []string) {
	s.Len(now)
	for key, it := range s.items {
		for _, e := range it.entries {
			all = append(all, fmt.Sprintln(key, it.value, e.writer.id, e.clock.id, e.tombstone, e.slot, e.seq, e.value, e.expiry()))
		}
	}
	slices.Sort(all)
	return all
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A history is a random run of four replicas with different lifetimes and interrupted transfers.
type history struct {
	kind     Kind
	replicas []*State
	now      time.Duration
	adds     []*addition
}

// An addition is the model's record of one Add.
type addition struct {
	key         string
	writer, seq uint64
	amount      int64
	until       time.Duration
}

func forEachHistory(t *testing.T, check func(*testing.T, *history)) {
	for _, kind := range []Kind{Counter, Set} {
		for seed := range uint64(150) {
			t.Run(fmt.Sprint(kind, seed), func(t *testing.T) {
				h, random := &history{kind: kind}, rand.New(rand.NewPCG(seed, 0))
				for i := range 4 {
					h.replicas = append(h.replicas, newState(kind, uint64(i+1), time.Duration(1+i%2)*time.Minute))
				}
				for range 120 {
					h.now += time.Duration(random.Int64N(int64(1+seed%4) * int64(time.Second)))
					h.step(t, random)
				}
				check(t, h)
			})
		}
	}
}

func (h *history) step(t *testing.T, random *rand.Rand) {
	s, key := h.replicas[random.IntN(4)], fmt.Sprint("k", random.IntN(6))
	a := &addition{key: key, writer: s.self.id, seq: s.self.through + 1, amount: 1, until: h.now + s.config.Lifetime}
	switch op := random.IntN(10); {
	case op < 3:
		repair(t, s, h.replicas[random.IntN(4)], random.IntN(5)-1, h.now)
	case h.kind == Counter:
		width := s.config.Lifetime / 60
		a.amount, a.until = random.Int64N(10)-3, a.until.Truncate(width)+width
		must(t, s.Increment(key, a.amount, h.now))
		h.adds = append(h.adds, a)
	case op < 7:
		must(t, s.Insert(key, h.now))
		h.adds = append(h.adds, a)
	case s.items[key] != nil:
		h.adds = slices.DeleteFunc(h.adds, func(a *addition) bool {
			seen := func(e *entry) bool { return !e.tombstone && e.writer.id == a.writer && e.seq >= a.seq }
			return a.key == key && slices.ContainsFunc(s.items[key].entries, seen)
		})
		s.Remove(key, h.now)
	}
}

// join merges whole states, in order, into a new one.
func (h *history) join(t *testing.T, states ...*State) *State {
	sum := newState(h.kind, 99, time.Minute)
	for _, s := range states {
		for id := range s.writers {
			must(t, sum.Merge(s.Page(&crdtpb.Cursor{Writer: id}, 1<<20, h.now), h.now))
		}
	}
	return sum
}

// Merging is commutative, associative and idempotent, even if replicas disagree on the clocks.
func TestMerge_Laws(t *testing.T) {
	forEachHistory(t, func(t *testing.T, h *history) {
		a, b, c := h.replicas[0], h.replicas[1], h.replicas[2]
		must(t, b.MergeClocks(map[uint64]int64{1: int64(h.now + 20*time.Second)}, h.now))
		for law, sides := range map[string][2]*State{
			"commutative": {h.join(t, a, b), h.join(t, b, a)},
			"associative": {h.join(t, h.join(t, a, b), c), h.join(t, a, h.join(t, b, c))},
			"idempotent":  {h.join(t, a, a), a},
		} {
			x, y := describe(sides[0], h.now), describe(sides[1], h.now)
			if !slices.Equal(x, y) || sides[0].Checksum() != sides[1].Checksum() {
				t.Errorf("not %s: got\n%v\nand\n%v", law, x, y)
			}
		}
	})
}

// A merged state has the values of a plain list of additions, until nothing at all is left.
func TestMerge_MatchesModel(t *testing.T) {
	forEachHistory(t, func(t *testing.T, h *history) {
		s := h.join(t, h.replicas...)
		for now := h.now; now < h.now+3*time.Minute; now += 7 * time.Second {
			got, want := map[string]int64{}, map[string]int64{}
			for _, a := range h.adds {
				if a.until > now {
					want[a.key] += a.amount
					if h.kind == Set {
						want[a.key] = 1
					}
				}
			}
			maps.DeleteFunc(want, func(_ string, v int64) bool { return v == 0 })
			first := s.Value("k0", now)
			for _, p := range s.Pairs(now) {
				got[p.Key] = p.Value
			}
			if !maps.Equal(got, want) || first != want["k0"] || s.Len(now) != len(want) {
				t.Fatalf("at %v: got %v, k0 = %d and %d keys, want %v", now, got, first, s.Len(now), want)
			}
		}
		s.Expire(h.now+clockRetention+time.Hour, 1)
		if s.entries != 0 || len(s.items) != 0 || len(s.active) != 0 || len(s.writers) != 1 {
			t.Errorf("got %+v after a day, want only the own clock", s)
		}
	})
}

// Repair by digest gives the survivors all that any of them has, although two writers have crashed.
func TestDigest_RepairConverges(t *testing.T) {
	forEachHistory(t, func(t *testing.T, h *history) {
		a, b := h.replicas[0], h.replicas[1]
		want := describe(h.join(t, a, b), h.now)
		repair(t, a, b, -1, h.now)
		repair(t, b, a, -1, h.now)
		repair(t, a, b, -1, h.now)
		for _, s := range []*State{a, b} {
			if got := describe(s, h.now); !slices.Equal(got, want) {
				t.Fatalf("got\n%v\nwant\n%v", got, want)
			}
		}
		if a.Checksum() != b.Checksum() {
			t.Errorf("got the digests %v and %v, want them equal", a.Digest(), b.Digest())
		}
	})
}

// A removed element returns neither from a delayed message, nor from a replica whose clock stood
// still, nor while a new replica catches up.
func TestMerge_RemovedStaysRemoved(t *testing.T) {
	a, b, c := newState(Set, 1, time.Minute), newState(Set, 2, time.Second), newState(Set, 3, time.Minute)
	must(t, a.Insert("x", 0))
	add := a.Page(&crdtpb.Cursor{Writer: 1}, 100, 0)
	must(t, b.Merge(add, 0))
	b.Remove("x", 0)
	repair(t, c, b, 1, 0)
	if c.Changes() != 0 {
		t.Error("a new replica showed the element")
	}
	for _, now := range []time.Duration{time.Second, time.Minute - 1, time.Minute, 20 * time.Hour} {
		b.Expire(now, 10)
		must(t, b.Merge(add, now))
		if b.Value("x", now) != 0 {
			t.Errorf("the element is back after %v", now)
		}
	}
	corrections := map[uint64]int64{}
	b.CorrectClocks(corrections, a.Clocks(0), 20*time.Hour)
	must(t, a.MergeClocks(corrections, 0))
	if a.Value("x", 0) != 0 {
		t.Error("the suspended replica keeps the element")
	}
}

// The limits refuse only writes that need more room.
func TestState_Limits(t *testing.T) {
	s := New(Config{Kind: Set, Writer: 1, Lifetime: time.Minute, MaxKeys: 2, MaxEntries: 4})
	insert := func(key string, now time.Duration, want error) {
		t.Helper()
		if err := s.Insert(key, now); !errors.Is(err, want) || (s.Value(key, now) == 1) != (want == nil) {
			t.Fatalf("insert %s: got %v and value %d, want %v", key, err, s.Value(key, now), want)
		}
	}
	insert("a", 0, nil)
	insert("b", 0, nil)
	insert("c", 0, ErrFull)
	insert("a", 0, nil)
	s.Remove("a", 0)
	insert("c", 0, nil)
	s.Remove("b", 0)
	insert("d", 0, ErrFull) // Tombstones fill the entries.
	insert("d", time.Minute, nil)
}

// No delta corrupts a state: a rejected delta changes nothing, and an accepted one expires.
func FuzzMerge(f *testing.F) {
	for _, e := range []*crdtpb.Entry{
		{Key: []byte("k"), Writer: 2, Seq: 1, Value: 1, Deadline: 9},
		{Key: []byte("k"), Writer: 2, Seq: 1, Target: 2, Deadline: 9},
		{Key: []byte("k"), Writer: 2, Seq: 1, Target: 3, Deadline: 9},
		{Key: []byte("k"), Writer: 3, Seq: 1, Deadline: 9},
		{Key: []byte("k"), Writer: 2, Seq: 1, Deadline: int64(never)},
		{},
	} {
		b, _ := (&crdtpb.Request{Push: &crdtpb.Delta{Entries: []*crdtpb.Entry{e}, Clocks: map[uint64]int64{2: 0}}}).MarshalVT()
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		q := &crdtpb.Request{}
		if q.UnmarshalVT(b) != nil {
			return
		}
		for _, kind := range []Kind{Counter, Set} {
			s := newState(kind, 1, time.Minute)
			if err := s.Merge(q.Push, 0); err != nil && s.entries+len(s.writers) != 1 {
				t.Fatalf("got a change despite %v", err)
			}
			s.Page(q.Pull, 100, 0)
			if s.Len(maxReading) != 0 || s.entries != 0 {
				t.Fatalf("got %d entries that never expire", s.entries)
			}
		}
	})
}

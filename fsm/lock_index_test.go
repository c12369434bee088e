package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// After any additions and removals, locks are listed in order from any key, and a listing can stop
// anywhere.
func TestLockIndex_Random(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 3))
	o := newLockIndex()
	in := map[lockKey]*lock{}
	for round := range 20_000 {
		k := lockKey{fsmpb.Lock_Kind(rng.IntN(3)), fmt.Sprint(rng.IntN(3000))}
		grow := round%8000 < 5000
		if l := in[k]; l == nil && grow {
			in[k] = &lock{key: k}
			o.add(in[k])
		} else if l != nil && !grow {
			o.remove(l)
			delete(in, k)
		}
		if round%1000 != 0 {
			continue
		}
		var want, got []lockKey
		for _, x := range slices.SortedFunc(maps.Keys(in), lockKey.compare) {
			if x.compare(k) >= 0 {
				want = append(want, x)
			}
		}
		for l := range o.from(k, "") {
			got = append(got, l.key)
		}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(lockKey{})); diff != "" {
			t.Fatalf("round %d, from %v (-want +got):\n%s", round, k, diff)
		}
		for _, stop := range []int{0, len(want) / 3, len(want) / 2, len(want) - 1} {
			n := 0
			for range o.from(k, "") { // panics if from yields again after the break
				n++
				if n > stop {
					break
				}
			}
		}
		if len(o.unsorted) > maxUnsorted || round == 4000 && (len(o.unsorted) == 0 || o.tree.Len() == 0) {
			t.Fatalf("round %d: %d unsorted locks and %d in the tree", round, len(o.unsorted), o.tree.Len())
		}
	}
}

// A page can begin after any name, and ends at the end of the prefix or at the limit.
func TestMachine_Locks_Pages(t *testing.T) {
	s := owned(t)
	names := []string{"a", "a/", "a/1", "a/2", "a/2/x", "b", "b/1"}
	id := s.session("n")
	for i, name := range names {
		s.do(lockOp(id, uint64(i+1), name))
	}
	for _, prefix := range []string{"", "a", "a/", "a/2", "b/", "c", "0"} {
		for _, after := range append([]string{"", "a/0", "a/9", "zz"}, names...) {
			for _, limit := range []int{0, 1, 3} {
				var want, got []string
				for _, n := range names {
					if strings.HasPrefix(n, prefix) && n > after && (limit == 0 || len(want) < limit) {
						want = append(want, n)
					}
				}
				for _, l := range s.m.Locks(fsmpb.Lock_LOCK, prefix, after, limit) {
					got = append(got, l.Name)
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("Locks(%q, %q, %d) (-want +got):\n%s", prefix, after, limit, diff)
				}
			}
		}
	}
}

// BenchmarkLockIndex replaces the oldest of n held locks, and lists a page of 100.
func BenchmarkLockIndex(b *testing.B) {
	for _, n := range []int{512, 100_000} {
		o, locks := newLockIndex(), make([]*lock, n)
		for i, x := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
			locks[i] = &lock{key: lockKey{name: fmt.Sprintf("lock/%d", x)}}
			o.add(locks[i])
		}
		b.Run(fmt.Sprintf("replace/%d", n), func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				o.remove(locks[i%n])
				o.add(locks[i%n])
			}
		})
		b.Run(fmt.Sprintf("page/%d", n), func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				left := 100
				for range o.from(locks[i%n].key, "") {
					left--
					if left == 0 {
						break
					}
				}
			}
		})
	}
}

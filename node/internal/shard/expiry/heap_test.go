package expiry

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// The heap returns exactly the due entries, once each and ordered by their latest deadline.
func TestDeadlineHeap_Random(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 4))
	var a deadlineHeap[*holdDeadline]
	in := map[*holdDeadline]time.Duration{}
	all := make([]*holdDeadline, 200)
	for i := range all {
		all[i] = &holdDeadline{}
	}
	now := time.Duration(0)
	for range 20_000 {
		x := all[rng.IntN(len(all))]
		switch rng.IntN(4) {
		case 0, 1:
			in[x] = now + time.Duration(rng.IntN(100))
			a.put(x, in[x])
		case 2:
			a.remove(x)
			delete(in, x)
		default:
			now += time.Duration(rng.IntN(5))
			last := time.Duration(0)
			for x, ok := a.popDue(now); ok; x, ok = a.popDue(now) {
				if at, there := in[x]; !there || at > now || at < last {
					t.Fatalf("at %d: got one of %d (there %v) after %d", now, at, there, last)
				}
				last = in[x]
				delete(in, x)
			}
			for _, at := range in {
				if at <= now {
					t.Fatalf("at %d: one of %d was not due", now, at)
				}
			}
		}
		next := syncx.Never
		for _, at := range in {
			next = min(next, at)
		}
		if got := a.next(); got != next {
			t.Fatalf("next: got %d, want %d", got, next)
		}
	}
}

package fsm

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// What is still pointed to is not used again: a lock that another waits for, and a claimant in the list of those with a MaxHold.
func TestSpares_InUse(t *testing.T) {
	s, id := lagging(t, 1<<20)
	timed := func(seq uint64, name string) *fsmpb.Op {
		op := lockOp(id, seq, name)
		op.GetLock().MaxHold = int64(time.Minute)
		return op
	}
	s.lazily(lockOp(id, 1, "x"), lockOp(id, 2, "x"), timed(3, "a"), timed(4, "b"), timed(5, "c"))
	x, a := s.last.Results[0].Token, s.last.Results[2].Token
	s.lazily(unlockOp(id, 6, "x", x), unlockOp(id, 7, "a", a), lockOp(id, 8, "y"), lockOp(id, 9, "z"))
	var names []string
	for _, h := range s.m.TimedHolds() {
		names = append(names, h.Name)
	}
	if got := s.m.Locks(fsmpb.Lock_LOCK, "", "", 0); len(got) != 5 || !slices.Equal(names, []string{"b", "c"}) {
		t.Errorf("got the locks %+v, and %q with a MaxHold, want b, c, x, y and z, and the first two", got, names)
	}
	if err := s.m.Flush(); err != nil {
		t.Fatal(err)
	}
	checkMirror(t, s.m)
}

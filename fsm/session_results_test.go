package fsm

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A replica that reported no results still has them all when it is asked again, as happens to a new
// owner.
func TestMachine_Apply_NotWanted(t *testing.T) {
	follows := false
	s := newShard(t, Options{Wanted: func(uint64) bool { return !follows }})
	s.claim("a", 1)
	id := s.session("a")
	ops := []*fsmpb.Op{lockOp(id, 1, "x"), by(id, 2, 0, putOp("k", "v")), lockOp(id, 3, "y"), by(id, 4, 0, putOp("k", "w")), lockOf(fsmpb.Lock_JOB, id, 5, "j")}
	follows = true
	s.entry(batchEntry(s.stamp, ops...))
	follows = false
	first := uint64(id)
	for i, want := range []*fsmpb.Result{{Token: first + 1}, {Revision: 1}, {Token: first + 2}, {Revision: 2}, {Token: first + 3, Attempt: 1}} {
		want.Status = fsmpb.Result_OK
		asked, _ := s.m.Result(id, uint64(i+1))
		if again := s.do(ops[i])[0]; !proto.Equal(again, want) || !proto.Equal(asked, want) {
			t.Errorf("operation %d: got %v for a copy and %v when asked, want %v", i+1, again, asked, want)
		}
	}
}

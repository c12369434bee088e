package commit

import (
	"slices"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Releases pass the other operations in entries of a limited size and weight. Both kinds keep their order.
func TestQueue_PromoteReleases(t *testing.T) {
	put := func() *fsmpb.Op { return &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{}}} }
	result := func(size int) *fsmpb.Op {
		return &fsmpb.Op{Kind: &fsmpb.Op_JobDone{JobDone: &fsmpb.JobDone{Result: make([]byte, size)}}}
	}
	end := func() *fsmpb.Op {
		return &fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}}}}
	}
	var q Queue
	q.Init(new(Pacer), func(uint64) int { return 100 }, nil)
	const half = maxPromotedBytes / 2
	for i, op := range []*fsmpb.Op{put(), result(half), result(maxPromotedBytes), result(half), end(), put(), end()} {
		op.Seq = uint64(i)
		q.Push(NewOp(op))
	}
	want := func(ops []Op, seqs ...uint64) {
		t.Helper()
		var got []uint64
		for _, op := range ops {
			got = append(got, op.Op.GetSeq())
		}
		if !slices.Equal(got, seqs) {
			t.Errorf("took the operations %v, want %v", got, seqs)
		}
	}
	for _, seqs := range [][]uint64{{1, 3}, {4}, {6}, nil} {
		want(q.Take(q.PromoteReleases()), seqs...)
	}
	want(takeNext(&q), 0, 2, 5)
}

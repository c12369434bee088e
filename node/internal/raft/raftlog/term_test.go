package raftlog

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// A cached term is always that of the stored entry, however the log has changed.
func TestLog_CachedTerm(t *testing.T) {
	l, db := openLog(t, vfs.NewMem())
	defer db.Close()
	save := func(u pb.Update) error { return l.SaveRaftState([]pb.Update{u}, 1) }
	write := func(first, last, term uint64) error { return save(up(1, pb.State{}, entries(first, last, term))) }
	type terms [6]uint64 // of the entries from 1 on
	check := func(step string, err error, want terms) {
		t.Helper()
		var got terms
		for i := range got {
			got[i] = l.CachedTerm(1, 2, uint64(i+1))
		}
		if got != want || err != nil {
			t.Errorf("%s: got the terms %v and %v, want %v", step, got, err, want)
		}
	}
	check("first entries", write(1, 2, 1), terms{1, 1})
	check("same term", write(3, 3, 1), terms{1, 1, 1})
	check("next term", write(4, 6, 3), terms{0, 0, 0, 3, 3, 3})
	check("replaced by an older term", write(3, 4, 2), terms{0, 0, 2, 2})
	check("compacted", l.RemoveEntriesTo(1, 2, 3), terms{0, 0, 0, 2})
	check("snapshot", save(pb.Update{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(5, 2)}), terms{})
	check("after the snapshot", write(6, 6, 2), terms{0, 0, 0, 0, 0, 2})
	check("removed", l.RemoveNodeData(1, 2), terms{})
}

package raftlog

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Saved entries count as unapplied until they are applied or overwritten. Entries that are never
// applied do not count.
func TestUnapplied(t *testing.T) {
	var u unapplied
	for _, step := range []struct {
		what string
		do   func()
		want uint64
	}{
		{"saved", func() { u.saved(1, 10, 100) }, 100},
		{"more", func() { u.saved(11, 20, 50) }, 150},
		{"applied in part", func() { u.applied(15) }, 50},
		{"replaced", func() { u.saved(18, 19, 7) }, 7},
		{"nothing to apply", func() { u.saved(20, 0, 0) }, 7},
		{"applied", func() { u.applied(19) }, 0},
		{"applied again", func() { u.applied(30) }, 0},
	} {
		step.do()
		if got := u.bytes(100); got != step.want {
			t.Errorf("%s: got %d bytes, want %d", step.what, got, step.want)
		}
	}
	u.saved(31, 40, 100)
	if got := u.bytes(39); got != 0 {
		t.Errorf("while the first of it is not committed: got %d bytes, want 0", got)
	}
}

// A replica does not save a commit index that covers its own removal, because the others may need
// its vote again after a crash. The commit index does cover any other membership change.
func TestLog_CommitOfMembers(t *testing.T) {
	for removed, want := range map[uint64]uint64{2: 4, 3: 5} {
		disk := vfs.NewCrashableMem()
		l, db := openLog(t, disk)
		change := pb.ConfigChange{Type: pb.RemoveNode, ReplicaID: removed}
		u := up(1, pb.State{Term: 1, Commit: 5}, nil)
		u.CommittedEntries = []pb.Entry{{Index: 5, Term: 1, Type: pb.ConfigChangeEntry, Cmd: pb.MustMarshal(&change)}}
		for _, u := range []pb.Update{up(1, pb.State{Term: 1, Commit: 2}, entries(1, 9, 1)), u} {
			if err := l.SaveRaftState([]pb.Update{u}, 1); err != nil {
				t.Fatal(err)
			}
		}
		then, after := openLog(t, disk.CrashClone(vfs.CrashCloneCfg{}))
		if s, err := then.ReadRaftState(1, 2, 0); err != nil || s.State.Commit != want {
			t.Errorf("replica 2 after the removal of %d and a crash: got %+v, %v, want commit index %d", removed, s, err, want)
		}
		_, _ = db.Close(), after.Close()
	}
}

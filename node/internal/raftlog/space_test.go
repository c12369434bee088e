package raftlog

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/logbridge"
)

// A log that is cut as dragonboat cuts it takes no more and more space, with idle replicas beside it (case 100).
func TestLog_SpacePlateau(t *testing.T) {
	guard := logbridge.Pebble(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("/db", &pebble.Options{FS: vfs.NewMem(), Logger: guard, FormatMajorVersion: pebble.FormatTableFormatV6, MemTableSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	l := New(Config{DB: db, Guard: guard, Fail: func(err error) { t.Errorf("log failed: %v", err) }})
	const kept, size = 1000, 1 << 10
	random := rand.NewChaCha8([32]byte{}) // what compresses would take no space if it stayed
	if err := l.SaveRaftState([]pb.Update{up(2, pb.State{Term: 1}, entries(1, 9, 1))}, 1); err != nil {
		t.Fatal(err)
	}
	var most uint64
	for next := uint64(1); next <= 60*kept; next += 10 {
		es := entries(next, next+9, 1)
		for i := range es {
			es[i].Cmd = make([]byte, size)
			_, _ = random.Read(es[i].Cmd)
		}
		if err := l.SaveRaftState([]pb.Update{up(1, pb.State{Term: 1, Commit: next}, es)}, 1); err != nil {
			t.Fatal(err)
		}
		if next%kept == 1 && next > kept {
			if err := l.RemoveEntriesTo(1, 2, next-kept); err != nil {
				t.Fatal(err)
			}
			most = max(most, db.Metrics().DiskSpaceUsage())
		}
	}
	if limit := uint64(30 * kept * size); most > limit {
		t.Errorf("%d entries of %d bytes, of %d written, took %d bytes, want at most %d", kept, size, 60*kept, most, limit)
	}
	t.Logf("at most %d KiB for %d KiB of entries", most>>10, kept*size>>10)
}

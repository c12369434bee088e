//go:build integration

package raftlog

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// noise returns entries of size random bytes. Compressible entries would take no space even if they
// were never removed.
func noise(random *rand.ChaCha8, first, last uint64, size int) []pb.Entry {
	es := entries(first, last, 1)
	for i := range es {
		es[i].Cmd = make([]byte, size)
		_, _ = random.Read(es[i].Cmd)
	}
	return es
}

// The disk usage of a log levels off when it is compacted as dragonboat does.
//
// See https://github.com/lni/dragonboat/issues/146.
func TestLog_SpacePlateau(t *testing.T) {
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("/db", &pebble.Options{FS: vfs.NewMem(), Logger: guard, FormatMajorVersion: pebble.FormatTableFormatV6, MemTableSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	l := New(Config{DB: db, Guard: guard, Fail: func(err error) { t.Errorf("log failed: %v", err) }})
	defer l.settle()
	const kept, size = 1000, 1 << 10
	random := rand.NewChaCha8([32]byte{})
	var most uint64
	for next := uint64(1); next <= 60*kept; next += 10 {
		es := noise(random, next, next+9, size)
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

// The space of removed entries is reclaimed once their replica is idle, however they were removed.
// The remaining entries are unchanged and are not compacted again.
//
// See https://github.com/lni/dragonboat/issues/146.
func TestLog_Reclaim(t *testing.T) {
	const last, large = 2 * quietEntries, 2 * minReclaimBytes
	for name, c := range map[string]struct {
		remove func(l *Log) error
		busy   bool // busy at the first check
		stays  int  // number of entries that remain
	}{
		"Cut":     {func(l *Log) error { return l.RemoveEntriesTo(1, 2, last) }, true, 1},
		"Removed": {func(l *Log) error { return l.RemoveNodeData(1, 2) }, false, 0},
		"SentAState": {func(l *Log) error {
			return l.SaveRaftState([]pb.Update{{ShardID: 1, ReplicaID: 2, Snapshot: snapshot(last+9, 1)}}, 1)
		}, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l, db := openLog(t, vfs.NewMem())
			defer db.Close()
			s, random := &store{ILogDB: l, t: t}, rand.NewChaCha8([32]byte{})
			reclaim := func() (compactions int64) {
				before := db.Metrics().Compact.Count
				if err := l.Reclaim(t.Context()); err != nil {
					t.Fatal(err)
				}
				return db.Metrics().Compact.Count - before
			}
			newest := noise(random, last+1, last+1, large)
			s.save(up(1, pb.State{Term: 1}, append(noise(random, 1, last, 2<<10), newest...)))
			if err := errors.Join(db.Flush(), c.remove(l)); err != nil {
				t.Fatal(err)
			}
			if c.busy && reclaim() > 0 {
				t.Error("the log of a busy replica was compacted")
			}
			reclaim()
			if got, want := db.Metrics().Total().TablesSize, int64(c.stays*large+minReclaimBytes/10); got > want {
				t.Errorf("got %d bytes of tables, want %d at most", got, want)
			}
			got, _, err := l.IterateEntries(nil, 0, 1, 2, last+1, last+2, math.MaxUint64)
			if err != nil || len(got) != c.stays || c.stays > 0 && !bytes.Equal(got[0].Cmd, newest[0].Cmd) {
				t.Errorf("got %d entries, %v, want %d as they were saved", len(got), err, c.stays)
			}
			if reclaim() > 0 {
				t.Error("the log was compacted again")
			}
		})
	}
}

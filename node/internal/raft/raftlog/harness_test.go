package raftlog

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tee"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// A store is a log store that can be closed and opened again.
type store struct {
	raftio.ILogDB
	t    *testing.T
	open func(t *testing.T) raftio.ILogDB
	shut func(t *testing.T)
}

func (s *store) reopen() {
	s.t.Helper()
	s.close()
	s.ILogDB = s.open(s.t)
}

func (s *store) close() {
	s.t.Helper()
	if err := s.Close(); err != nil {
		s.t.Fatalf("close: %v", err)
	}
	if s.shut != nil {
		s.shut(s.t)
	}
}

// eachStore runs a test on this package's log, and on dragonboat's default store to validate the
// test.
func eachStore(t *testing.T, f func(t *testing.T, s *store)) {
	run := func(name string, s *store) {
		t.Run(name, func(t *testing.T) {
			s.t = t
			s.ILogDB = s.open(t)
			defer func() { s.close() }()
			f(t, s)
		})
	}
	run("ours", ours(vfs.NewMem()))
	run("default", theirs(t.TempDir()))
}

func ours(fs vfs.FS) *store {
	var db database
	return &store{
		open: func(t *testing.T) raftio.ILogDB {
			var l *Log
			l, db = openLog(t, fs)
			return l
		},
		shut: func(t *testing.T) {
			if err := db.Close(); err != nil {
				t.Errorf("close database: %v", err)
			}
		},
	}
}

// A database is closed through its guard, which then stops its own goroutines.
type database struct {
	*pebble.DB
	end func() error
}

func (d database) Close() error { return d.end() }

// openLog opens the log in a database on fs. The caller must close the database after the log.
func openLog(t *testing.T, fs vfs.FS) (*Log, database) {
	t.Helper()
	l, db, end := openFailing(t, fs, func(err error) { t.Errorf("log failed: %v", err) })
	return l, database{db, end}
}

// openFailing is like openLog for a log that may fail. end closes the database.
func openFailing(t *testing.T, fs vfs.FS, fail func(error)) (l *Log, db *pebble.DB, end func() error) {
	t.Helper()
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open("/db", &pebble.Options{FS: guard.FS(fs), Logger: guard, FormatMajorVersion: pebble.FormatTableFormatV6})
	if err != nil {
		t.Fatal(err)
	}
	l = New(Config{DB: db, Guard: guard, Fail: fail})
	return l, db, func() error {
		l.settle()
		return guard.Close(db.Close)
	}
}

// settle waits for the background sync.
func (l *Log) settle() { l.syncer.running.Wait() }

// theirs returns dragonboat's default store. dragonboat exports it only as part of a pair of stores
// for comparison, so it is extracted from that pair.
func theirs(dir string) *store {
	var pair raftio.ILogDB
	return &store{
		open: func(t *testing.T) raftio.ILogDB {
			c := config.NodeHostConfig{}
			c.Expert.FS = raftvfs.Default
			c.Expert.LogDB = config.GetTinyMemLogDBConfig()
			c.Expert.LogDB.Shards = 1
			c.Expert.Engine = config.GetDefaultEngineConfig()
			var err error
			pair, err = tee.TanPebbleLogDBFactory.Create(c, nil, []string{dir}, []string{dir})
			if err != nil {
				t.Fatal(err)
			}
			v := reflect.ValueOf(pair).Elem().FieldByName("ndb")
			return &half{*(*raftio.ILogDB)(v.Addr().UnsafePointer()), pair}
		},
	}
}

// A half is one store of a pair. Closing it closes both.
type half struct {
	raftio.ILogDB
	pair raftio.ILogDB
}

func (h *half) Close() error { return h.pair.Close() }

// entries returns the entries [first, last] of one term.
func entries(first, last, term uint64) (es []pb.Entry) {
	for i := first; i <= last; i++ {
		es = append(es, pb.Entry{Index: i, Term: term, Key: i*7 + 1, Type: pb.EncodedEntry, ClientID: 3, SeriesID: 1 << 60, Cmd: fmt.Appendf(nil, "entry %d of term %d", i, term)})
	}
	return es
}

// removal returns an entry of term 1 that removes a replica from the group.
func removal(index, replica uint64) pb.Entry {
	c := pb.ConfigChange{Type: pb.RemoveNode, ReplicaID: replica}
	return pb.Entry{Index: index, Term: 1, Type: pb.ConfigChangeEntry, Cmd: pb.MustMarshal(&c)}
}

// up returns an update for replica 2 of a shard.
func up(shard uint64, st pb.State, es []pb.Entry) pb.Update {
	return pb.Update{ShardID: shard, ReplicaID: 2, State: st, EntriesToSave: es}
}

func snapshot(index, term uint64) pb.Snapshot {
	return pb.Snapshot{ShardID: 1, Index: index, Term: term, Type: pb.OnDiskStateMachine, Filepath: fmt.Sprintf("snapshot-%d", index),
		Membership: pb.Membership{ConfigChangeId: 3, Addresses: map[uint64]string{1: "a", 2: "b"}}}
}

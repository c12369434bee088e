package node

import (
	"encoding/binary"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
	"github.com/oarlock/oarlock/transport/memnet"
)

// logKey is the key of a record of replica 1 of shard 1 in the Raft log, and with an index that of
// an entry.
func logKey(kind byte, index ...uint64) []byte {
	k := binary.BigEndian.AppendUint64([]byte{raftlog.KeyPrefix}, 1)
	k = append(binary.BigEndian.AppendUint64(k, 1), kind)
	for _, i := range index {
		k = binary.BigEndian.AppendUint64(k, i)
	}
	return k
}

// Scan accepts the database of a healthy node and finds each kind of damage.
func TestScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, memnet.New(memnet.Options{}))
		m.fs = vfs.NewCrashableMem()
		n := m.open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		for range 5 {
			if _, err := n.ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := (inspector{n}).Scan(); err != nil {
			t.Errorf("sound database: %v", err)
		}
		mustClose(t, n)
		last := n.Status().Shards[1].Applied
		for what, damage := range map[string]func(db *pebble.DB) error{
			"has an unknown prefix":         func(db *pebble.DB) error { return db.Set([]byte("zebra"), nil, nil) },
			"follows 2":                     func(db *pebble.DB) error { return db.Delete(logKey('e', 3), nil) },
			"it begins with entry 3":        func(db *pebble.DB) error { return db.DeleteRange(logKey('e', 1), logKey('e', 3), nil) },
			"was applied, and the log ends": func(db *pebble.DB) error { return db.DeleteRange(logKey('e', last), logKey('f'), nil) },
			"are committed":                 func(db *pebble.DB) error { return db.DeleteRange(logKey('e', 2), logKey('f'), nil) },
			"there is no bootstrap record":  func(db *pebble.DB) error { return db.Delete(logKey('b'), nil) },
			"record of kind 's'":            func(db *pebble.DB) error { return db.Set(logKey('s'), []byte{0xff}, nil) },
			"record of kind 'x'":            func(db *pebble.DB) error { return db.Set(logKey('x'), nil, nil) },
			"entry 3: ":                     func(db *pebble.DB) error { return db.Set(logKey('e', 3), []byte{0xff}, nil) },
			"key 6678 is of no known kind":  func(db *pebble.DB) error { return db.Set([]byte{fsm.KeyPrefix, 'x'}, nil, nil) },
		} {
			db, err := pebble.Open("/data/"+datadir.StateDir, &pebble.Options{FS: m.fs.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{}), Logger: storage.NewGuard(hclog.NewNullLogger(), nil)})
			if err != nil {
				t.Fatal(err)
			}
			if err := damage(db); err != nil {
				t.Fatal(err)
			}
			if err := disk.Scan(db); err == nil || !strings.Contains(err.Error(), what) {
				t.Errorf("got %v, want %q", err, what)
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

//go:build integration

package raftlog

import (
	"errors"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// nightly returns more in the nightly run, and n otherwise.
func nightly(n, more int) int {
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		return more
	}
	return n
}

// The store matches the model after any operations and any number of reopenings.
func TestLog_Random(t *testing.T) {
	t.Parallel()
	eachStore(t, func(t *testing.T, s *store) {
		steps := nightly(underRace(5000, 2000), 1_000_000)
		if _, ours := s.ILogDB.(*Log); !ours {
			steps = 500 // each step syncs a real disk
		}
		r, m := rand.New(rand.NewPCG(1, 2)), model{}
		for i := range steps {
			next, err := m.step(r, s)
			if err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
			// Dragonboat's store remembers a removed replica until it is reopened, so none can
			// return before then.
			if len(next) < len(m) || r.IntN(200) == 0 {
				s.reopen()
			}
			m = next
			if r.IntN(5) == 0 || i == steps-1 {
				if err := m.check(s, false); err != nil {
					t.Fatalf("after step %d: %v", i, err)
				}
			}
		}
	})
}

// A crash at any write or sync leaves the log as it was either before or after the interrupted
// call, consistently for all replicas in that call. This also holds while the database switches to
// a new or recycled write-ahead log, and when arbitrary unsynced blocks survive.
//
// See https://github.com/etcd-io/etcd/issues/13766.
func TestLog_Crashes(t *testing.T) {
	t.Parallel()
	first, _ := strconv.ParseUint(os.Getenv("OARLOCK_SEED"), 10, 64) // zero outside the nightly run
	for seed := range uint64(nightly(underRace(200, 40), 10_000)) {
		r := rand.New(rand.NewPCG(first+seed, 1))
		disk := vfs.NewCrashableMem()
		m := model{}
		for range 3 { // crashes
			disk, m = crash(t, r, disk, m)
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
	}
}

// A crashingFS captures the state that a crash at one of its writes or syncs would leave.
type crashingFS struct {
	*vfs.MemFS
	lose vfs.CrashCloneCfg

	mu   sync.Mutex // guards the fields below, because Pebble also writes on its own
	left int        // operations until the crash
	then *vfs.MemFS
}

func (c *crashingFS) before(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() == errorfs.OpIsRead {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left--
	if c.left != 0 {
		return nil
	}
	// Blocks survive at random, but file names do not. As in a journaling file system, a name
	// survives only with all names created before it. Otherwise Pebble could lose a new manifest
	// that its marker refers to.
	if dir, err := c.OpenDir("/db"); err == nil && c.lose.UnsyncedDataPercent > 0 {
		_ = errors.Join(dir.Sync(), dir.Close()) // nothing fails in memory
	}
	c.then = c.CrashClone(c.lose)
	return nil
}

// ReuseForWrite makes the file's writes count, which errorfs omits.
func (c *crashingFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	c.mu.Lock() // the call takes the disk's read lock twice, and no crash may come in between
	defer c.mu.Unlock()
	f, err := c.MemFS.ReuseForWrite(old, name, category)
	if err != nil {
		return nil, err
	}
	return errorfs.WrapFile(f, errorfs.InjectorFunc(c.before)), nil
}

// crashed returns nil until the crash.
func (c *crashingFS) crashed() *vfs.MemFS {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.then
}

// crash runs the log until a random write or sync, and returns what the crash there leaves.
func crash(t *testing.T, r *rand.Rand, disk *vfs.MemFS, m model) (*vfs.MemFS, model) {
	t.Helper()
	fs := &crashingFS{MemFS: disk, left: r.IntN(200) + 1, lose: vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * r.IntN(3), RNG: rand.New(rand.NewPCG(r.Uint64(), 1))}}
	l, db := openLog(t, errorfs.Wrap(fs, errorfs.InjectorFunc(fs.before)))
	before := m
	for fs.crashed() == nil {
		before = m
		var err error
		switch r.IntN(10) {
		case 0:
			err = db.Flush()
		case 1: // like a state machine's write, so that the next sync covers several blocks
			err = db.Set([]byte("state"), make([]byte, 10<<10), pebble.NoSync)
		default:
			m, err = m.step(r, l)
			l.settle()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	then := fs.crashed()
	if err := storage.CheckSynced(then, "/db"); err != nil {
		t.Error(err)
	}
	now, db := openLog(t, then)
	defer db.Close()
	if after := m.check(now, true); after != nil {
		if err := before.check(now, true); err != nil {
			t.Errorf("the log is neither as before: %v\nnor as after: %v", err, after)
		}
		m = before
	}
	return then, m
}

package datadir

import (
	"errors"
	iofs "io/fs"
	"math/rand/v2"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// The error for an unwritable directory names the directory and a remedy. The directory is left
// unlocked.
func TestOpen_NotWritable(t *testing.T) {
	for name, op := range map[string]errorfs.OpKind{"create": errorfs.OpCreate, "write": errorfs.OpFileWrite, "sync": errorfs.OpFileSync, "rename": errorfs.OpRename, "lock": errorfs.OpLock, "mkdir": errorfs.OpMkdirAll} {
		for _, cause := range []error{syscall.EROFS, syscall.ENOSPC} {
			fs := vfs.NewMem()
			toggle := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(o errorfs.Op) error {
				if o.Kind == op {
					return &iofs.PathError{Op: name, Path: o.Path, Err: cause}
				}
				return nil
			})}
			e := &env.Env{FS: errorfs.Wrap(fs, toggle), Clock: env.NewVirtual(time.Now())}
			toggle.On()
			_, err := Open(e, "/data", 1)
			remedy := "make it writable"
			if op == errorfs.OpMkdirAll || op == errorfs.OpFileSync { // creating the directory syncs its parent
				remedy = "create it"
			}
			if !errors.Is(err, cause) || !strings.Contains(err.Error(), `Config.Dir = "/data": `+remedy) || errors.Is(err, base.ErrDirLocked) {
				t.Errorf("%s: got %v, want %v with Config.Dir", name, err, cause)
			}
			toggle.Off()
			st, err := Open(e, "/data", 1)
			if err != nil {
				t.Fatalf("%s: open when it is mended: %v", name, err)
			}
			if err := st.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// Power is lost at each write or sync of a start, for at least 50 crashes and ten starts. The
// directory keeps its node id, the incarnation rises, the identity file does not grow, and a
// complete start removes leftover files.
//
// See https://github.com/grafana/mimir/issues/3801.
func TestOpen_SurvivesRepeatedCrashes(t *testing.T) {
	rng := rand.New(rand.NewPCG(11, 7))
	disk := vfs.NewCrashableMem()
	first, err := Open(&env.Env{FS: disk}, "/data", 1)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if err := first.Update(func(st *State) bool {
		set := &wire.ReplicaSet{Replicas: []*wire.Replica{{Id: 1, Node: st.ID}}}
		st.Plan = &wire.Plan{Id: "plan", Cluster: "cluster", Format: 1, Shards: 1, Replicas: 1, Nodes: []string{st.ID}, Sets: []*wire.ReplicaSet{set, set}}
		st.Founded, st.Newest = true, 1
		return true
	}); err != nil {
		t.Fatal(err)
	}
	disk = disk.CrashClone(vfs.CrashCloneCfg{})
	was, size := owner.ID{Node: first.State().ID, Incarnation: first.State().Incarnation}, sizeOf(t, disk)
	for crash, writes := 0, 0; crash < 50 || was.Incarnation < 10 || writes > 0; crash++ {
		left := writes // how many a start needs depends on what the crashes before it left
		writes++
		if writes > 200 {
			t.Fatalf("crash %d: no start gets through", crash)
		}
		e := &env.Env{Clock: env.NewVirtual(time.Now()), FS: errorfs.Wrap(disk, errorfs.InjectorFunc(func(o errorfs.Op) error {
			if o.Kind.ReadOrWrite() == errorfs.OpIsRead {
				return nil
			}
			left--
			if left < 0 {
				return errorfs.ErrInjected
			}
			return nil
		}))}
		began := was.Incarnation
		if st, err := Open(e, "/data", 1); err == nil {
			if st.state.Incarnation <= began {
				t.Fatalf("crash %d: start %d after %d, want a higher one", crash, st.state.Incarnation, began)
			}
			began, writes = st.state.Incarnation, 0 // it may have introduced itself with that
		}
		disk = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
		st := &Dir{fs: disk, dir: "/data"}
		if err := st.load(); err != nil {
			t.Fatalf("crash %d: %v", crash, err)
		}
		if st.state.ID != was.Node || st.state.Incarnation < began || !st.state.Founded {
			t.Fatalf("crash %d: node %s, start %d, founded %v, want %s, at least %d, true", crash, st.state.ID, st.state.Incarnation, st.state.Founded, was.Node, began)
		}
		was.Incarnation = st.state.Incarnation
	}
	if got := sizeOf(t, disk); got > size+2 { // a digit of the incarnation, which is in it twice
		t.Errorf("the record has %d bytes, had %d", got, size)
	}
	if names, err := disk.List("/data"); err != nil || len(names) != 3 { // node.json, LOCK, and RUNS- of the last start
		t.Errorf("the directory has %v, %v", names, err)
	}
}

// sizeOf is the size of the node's record in the directory.
func sizeOf(t *testing.T, fs vfs.FS) int64 {
	t.Helper()
	i, err := fs.Stat(path.Join("/data", IdentityFile))
	if err != nil {
		t.Fatal(err)
	}
	return i.Size()
}

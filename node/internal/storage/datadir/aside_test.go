package datadir

import (
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// outdatedDir returns a disk with an outdated directory, and the state of that directory.
func outdatedDir(t *testing.T) (*vfs.MemFS, *State) {
	t.Helper()
	files := vfs.NewCrashableMem()
	d, err := Open(&env.Env{FS: files}, "/data", base.MinFormat)
	if err != nil {
		t.Fatal(err)
	}
	err = d.Update(func(st *State) bool {
		set := &wire.ReplicaSet{Replicas: []*wire.Replica{{Id: 1, Node: st.ID}}}
		st.Plan = &wire.Plan{Id: "plan", Cluster: "cluster", Shards: 1, Nodes: []string{st.ID}, Sets: []*wire.ReplicaSet{set, set}}
		st.Founded, st.Started = true, true
		return true
	})
	err = errors.Join(err, makeDir(files, "/data/state"), makeDir(files, "/data/raft"))
	err = errors.Join(err, writeSynced(files, "/data/state/table", nil), storage.SyncDir(files, "/data/state"))
	if err := errors.Join(err, d.replace("users-file", nil), d.replace(outdatedFile, nil), d.Close()); err != nil {
		t.Fatal(err)
	}
	return files, d.State()
}

// startOrRebuild opens the directory, and first gives it a new identity if it is unusable.
func startOrRebuild(files vfs.FS, former *State) (*Dir, error) {
	d, err := Open(&env.Env{FS: files}, "/data", base.MinFormat)
	if !errors.Is(err, base.ErrDirUnusable) {
		return d, err
	}
	s, err := OpenSuspect(files, "/data")
	if err != nil {
		return nil, err
	}
	if aside, _ := s.Aside(); aside != nil {
		return nil, errors.Join(errors.New("the folder for the old files exists"), s.Close())
	}
	if err := errors.Join(s.Replace(former.ID, former), s.Close()); err != nil {
		return nil, err
	}
	return Open(&env.Env{FS: files}, "/data", base.MinFormat)
}

// Wherever a crash interrupts a rebuild, the next start completes it, and no file is lost. In between, the new
// identity never has old files in a layout that release 0.11.0 would open.
func TestSuspect_Replace_Crash(t *testing.T) {
	for _, unsyncedPercent := range []int{0, 100} {
		for crashAt, crashed := 0, true; crashed; crashAt++ {
			files, former := outdatedDir(t)
			left := crashAt
			d, err := startOrRebuild(errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose {
					left--
				}
				if left < 0 && op.Kind != errorfs.OpFileClose {
					return syscall.EIO
				}
				return nil
			})), former)
			crashed = err != nil
			if !crashed {
				d.Close()
			}
			if errors.Is(err, base.ErrInvalid) {
				t.Errorf("an I/O error at step %d: got %v, want no ErrInvalid", crashAt, err)
			}
			files = files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsyncedPercent, RNG: rand.New(rand.NewPCG(1, 1))})
			between := &Dir{fs: files, dir: "/data"}
			if err := between.load(); err != nil || between.state.ID != former.ID && between.has(StateDir) && between.state.Format == dirFormat {
				t.Errorf("after a crash at step %d: got %v and %+v, want the old identity or another layout", crashAt, err, between.state)
			}
			d, err = startOrRebuild(files, former)
			if err != nil {
				t.Fatalf("after a crash at step %d: %v", crashAt, err)
			}
			if st := d.State(); st.ID == former.ID || !st.Founded || st.Format != dirFormat || d.has(StateDir) || !d.has("users-file") {
				t.Errorf("after a crash at step %d: got %+v, want a new, empty member", crashAt, st)
			}
			aside := "/data/aside-" + former.ID
			names, _ := files.List(aside)
			slices.Sort(names)
			if want := []string{outdatedFile, IdentityFile, RaftDir, StateDir}; !slices.Equal(names, want) || !d.has("aside-"+former.ID+"/state/table") {
				t.Errorf("after a crash at step %d: got %v aside, want %v with the table", crashAt, names, want)
			}
			if old, err := OpenStopped(files, aside); err != nil || old.State.ID != former.ID {
				t.Errorf("after a crash at step %d: got %v, want the old identity aside", crashAt, err)
			}
			d.Close()
		}
	}
}

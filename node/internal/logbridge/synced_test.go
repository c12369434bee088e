package logbridge

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
)

// syncedStore makes a store with a table and some synced writes after it, and closes it.
func syncedStore(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	db := openBelow(t, vfs.Default, dir)
	err := errors.Join(db.Set([]byte("a"), nil, pebble.Sync), db.Flush(), db.Set([]byte("b"), nil, pebble.Sync), db.Set([]byte("c"), nil, pebble.Sync), db.Close())
	if err := errors.Join(err, CheckSynced(vfs.Default, dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Whichever byte of the newest log or of the manifest is changed, and wherever one of them is cut, it is found.
func TestCheckSynced_Damage(t *testing.T) {
	dir := syncedStore(t)
	for _, pattern := range []string{"*.log", "MANIFEST-*"} {
		names, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		name := slices.Max(names)
		sound, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		check := func(b []byte) error { return errors.Join(os.WriteFile(name, b, 0o600), CheckSynced(vfs.Default, dir)) }
		written := len(sound)
		for sound[written-1] == 0 { // a log is lengthened ahead
			written--
		}
		for at := range written {
			flipped := slices.Clone(sound)
			flipped[at] ^= 1
			if changed, cut := check(flipped), check(sound[:at]); !errors.Is(changed, ErrDamaged) || !errors.Is(cut, ErrDamaged) {
				t.Fatalf("%s at byte %d of %d: got %v for a change and %v for a cut, want ErrDamaged", pattern, at, written, changed, cut)
			}
		}
		if err := check(append(sound, "what was not synced"...)); err != nil {
			t.Errorf("%s with more at its end: %v", pattern, err)
		}
	}
}

// A log that is gone is missed, though an earlier one is there. A SyncedFile that is damaged or gone says nothing.
func TestCheckSynced_Missing(t *testing.T) {
	dir := syncedStore(t)
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(slices.Max(logs), filepath.Join(dir, "000001.log")); err != nil {
		t.Fatal(err)
	}
	if err := CheckSynced(vfs.Default, dir); !errors.Is(err, ErrDamaged) {
		t.Errorf("without the log: got %v, want ErrDamaged", err)
	}
	name := filepath.Join(dir, SyncedFile)
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)-1]++
	for _, b := range [][]byte{b, b[:3], nil} {
		if err := errors.Join(os.WriteFile(name, b, 0o600), CheckSynced(vfs.Default, dir)); err != nil {
			t.Errorf("with %x: %v", b, err)
		}
	}
	if err := errors.Join(os.Remove(name), CheckSynced(vfs.Default, dir)); err != nil {
		t.Errorf("without the file: %v", err)
	}
}

// No crash is taken for damage, whatever part of what was not synced it leaves: also while logs are used again, manifests are replaced, and the store is opened.
func TestCheckSynced_Crashes(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 104))
		disk := vfs.NewCrashableMem()
		for range 4 {
			disk = crashEverywhere(t, r, disk)
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
	}
}

// crashEverywhere uses a store, and looks at what a crash before each write would leave. It returns one of those disks.
func crashEverywhere(t *testing.T, r *rand.Rand, disk *vfs.MemFS) *vfs.MemFS {
	t.Helper()
	var mu sync.Mutex // guards r and left: some writes are pebble's own
	var left []*vfs.MemFS
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if err := CheckSynced(disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: r}), "/db"); err != nil {
			t.Errorf("before %v: %v", op, err)
		}
		left = append(left, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * r.IntN(2), RNG: r})) // with a part pebble itself may not open
		return nil
	}))
	logger := Pebble(hclog.NewNullLogger(), func(err error) { t.Errorf("got failure %v, want none", err) })
	db, err := pebble.Open("/db", &pebble.Options{FS: logger.FS(fs), Logger: logger, MaxManifestFileSize: 1, MemTableSize: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		if err = errors.Join(err, db.Set(fmt.Append(nil, i), make([]byte, 3000), &pebble.WriteOptions{Sync: i%3 != 1})); i%2 == 1 {
			err = errors.Join(err, db.Flush())
		}
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return left[r.IntN(len(left))]
}

package storage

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

// syncedStore makes a store with a table and synced writes after it, and closes it.
func syncedStore(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	db := openBelow(t, vfs.Default, dir)
	err := errors.Join(db.Set([]byte("a"), nil, pebble.Sync), db.Flush(), db.Set([]byte("b"), nil, pebble.Sync))
	err = errors.Join(err, db.Set([]byte("c"), []byte("v"), pebble.Sync), db.Close())
	if err := errors.Join(err, CheckSynced(vfs.Default, dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Any changed byte and any truncation of the newest log or the manifest is detected.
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

// Pebble needs several logs while its first memtables fill. The loss or truncation of any of them
// is detected.
func TestCheckSynced_EarlierLogs(t *testing.T) {
	dir := t.TempDir()
	guard := NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open(dir, &pebble.Options{FS: guard.FS(vfs.Default), Logger: guard, MemTableSize: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		err = errors.Join(err, db.Set(fmt.Append(nil, i), make([]byte, 64<<10), pebble.Sync))
	}
	logs, globErr := filepath.Glob(filepath.Join(dir, "*.log"))
	if err := errors.Join(err, globErr, db.Close()); err != nil || len(logs) < 3 {
		t.Fatalf("got %v, %v, want three logs", logs, err)
	}
	for _, log := range logs {
		if err := errors.Join(os.Rename(log, log+".away"), CheckSynced(vfs.Default, dir)); !errors.Is(err, ErrDamaged) {
			t.Errorf("without %s: got %v, want ErrDamaged", log, err)
		}
		if err := errors.Join(os.WriteFile(log, nil, 0o600), CheckSynced(vfs.Default, dir)); !errors.Is(err, ErrDamaged) {
			t.Errorf("with an empty %s: got %v, want ErrDamaged", log, err)
		}
		if err := errors.Join(os.Rename(log+".away", log), CheckSynced(vfs.Default, dir)); err != nil {
			t.Fatal(err)
		}
	}
}

// A store passes after an older binary removed logs without updating the journal, and again after
// this binary has used it.
func TestCheckSynced_EarlierBinary(t *testing.T) {
	dir := syncedStore(t)
	db, err := pebble.Open(dir, &pebble.Options{Logger: NewGuard(hclog.NewNullLogger(), nil)})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Set([]byte("d"), nil, pebble.Sync), db.Close(), CheckSynced(vfs.Default, dir)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(openBelow(t, vfs.Default, dir).Close(), CheckSynced(vfs.Default, dir)); err != nil {
		t.Error(err)
	}
}

// A damaged or missing journal is ignored.
func TestCheckSynced_NoJournal(t *testing.T) {
	dir := syncedStore(t)
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(slices.Max(logs)); err != nil {
		t.Fatal(err)
	}
	if err := CheckSynced(vfs.Default, dir); !errors.Is(err, ErrDamaged) {
		t.Errorf("without the log: got %v, want ErrDamaged", err)
	}
	name := filepath.Join(dir, journalFile)
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b[4]++
	for _, b := range [][]byte{b, b[:3], nil} {
		if err := errors.Join(os.WriteFile(name, b, 0o600), CheckSynced(vfs.Default, dir)); err != nil {
			t.Errorf("with %x: %v", b, err)
		}
	}
	if err := errors.Join(os.Remove(name), CheckSynced(vfs.Default, dir)); err != nil {
		t.Errorf("without the file: %v", err)
	}
}

// reusingAlone keeps a CrashClone from beginning within a ReuseForWrite, which takes the disk's read lock twice.
type reusingAlone struct {
	vfs.FS
	mu *sync.Mutex
}

func (f reusingAlone) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.FS.ReuseForWrite(old, name, c)
}

// crashEverywhere uses a store and checks what a crash before each write would leave. It returns
// one of the crashed disks.
func crashEverywhere(t *testing.T, r *rand.Rand, disk *vfs.MemFS) *vfs.MemFS {
	t.Helper()
	var mu sync.Mutex // guards r and left: some writes are pebble's own
	var left []*vfs.MemFS
	fs := errorfs.Wrap(reusingAlone{disk, &mu}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if f, err := disk.Open("/db/" + journalFile); err == nil && r.IntN(4) == 0 { // the kernel writes it out when it likes
			_ = f.Sync() // nothing fails in memory
		}
		crashed := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: r})
		if op.Kind == errorfs.OpRemove { // and a removal, too
			_ = crashed.Remove(op.Path) // if it is there
		}
		if err := CheckSynced(crashed, "/db"); err != nil {
			t.Errorf("before %v: %v", op, err)
		}
		left = append(left, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * r.IntN(2), RNG: r})) // with a part pebble itself may not open
		return nil
	}))
	guard := NewGuard(hclog.NewNullLogger(), func(err error) { t.Errorf("got failure %v, want none", err) })
	db, err := pebble.Open("/db", &pebble.Options{FS: guard.FS(fs), Logger: guard, MaxManifestFileSize: 1, MemTableSize: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 {
		err = errors.Join(err, db.Set(fmt.Append(nil, i), make([]byte, 3000), &pebble.WriteOptions{Sync: i%3 != 1}))
		if i%2 == 1 {
			err = errors.Join(err, db.Flush())
		}
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return left[r.IntN(len(left))]
}

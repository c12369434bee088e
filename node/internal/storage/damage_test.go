package storage

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
)

// A spare log may be lost, whether the store is open or closed.
func TestSpareLog(t *testing.T) {
	dir := t.TempDir()
	db := openBelow(t, vfs.Default, dir)
	for range 2 {
		err := errors.Join(db.Set([]byte("a"), nil, pebble.Sync), db.Flush())
		logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
		if err != nil || len(logs) != 2 {
			t.Fatalf("got %v, %v, want a current and a spare log", logs, err)
		}
		os.Remove(logs[0])
	}
	if err := errors.Join(db.Close(), CheckSynced(vfs.Default, dir)); err != nil {
		t.Error(err)
	}
}

// Any changed byte and any truncation of a table is damage.
func TestCheckTable(t *testing.T) {
	dir := t.TempDir()
	db, err := pebble.Open(dir, &pebble.Options{FormatMajorVersion: pebble.FormatTableFormatV6, Logger: NewGuard(hclog.NewNullLogger(), nil)})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Set([]byte("a"), []byte("an older value"), nil)
	pinned := db.NewSnapshot() // keeps the older value, in a value block
	err = errors.Join(err, db.Set([]byte("a"), []byte("new"), nil), db.DeleteRange([]byte("b"), []byte("c"), nil), db.Flush(), pinned.Close(), db.Close())
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("got %v, %v, want a table", tables, err)
	}
	intact, _ := os.ReadFile(tables[0])
	check := func(b []byte) error {
		mem := vfs.NewMem()
		f, _ := mem.Create("t.sst", vfs.WriteCategoryUnspecified)
		f.Write(slices.Clone(b))
		f.Close()
		return CheckTable(mem, new(Uses), "t.sst", func(int) bool { return true })
	}
	if err := check(intact); err != nil {
		t.Fatal(err)
	}
	for at := range intact {
		flipped := slices.Clone(intact)
		flipped[at] ^= 1
		if changed, cut := check(flipped), check(intact[:at]); !IsDamage(changed) || !IsDamage(cut) {
			t.Errorf("byte %d of %d: got %v for a change and %v for a cut, want damage", at, len(intact), changed, cut)
		}
	}
}

// Any record of a manifest is decoded without a panic, and the name of a comparer is skipped.
func FuzzFirstLogOf(f *testing.F) {
	f.Add([]byte{tagComparer, 200})
	f.Fuzz(func(t *testing.T, b []byte) {
		firstLogOf(b)
		edit := slices.Concat(binary.AppendUvarint([]byte{tagComparer}, uint64(len(b))), b, []byte{tagFirstLog, 7})
		if got := firstLogOf(edit); got != 7 {
			t.Errorf("%x: got %d, want 7", edit, got)
		}
	})
}

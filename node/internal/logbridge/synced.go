package logbridge

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble takes damage near the end of its newest log, and anywhere in its manifest, for the place where a crash cut the file short, and goes on without the rest. A replica
// would then have forgotten entries that it has acknowledged, and could elect a leader that never had them (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based
// Storage", FAST 2018, 3.3.3). The two can be told apart only by what is known elsewhere: so after each sync of these files, SyncedFile is told how much of them is durable.
//
// That file is not synced for it. It never says more than is true; after a loss of power it may say less, or nothing, and damage to the last writes before that is not found.

// SyncedFile is the name of the file, in the store's directory, that says what was synced.
const SyncedFile = "SYNCED"

// ErrDamaged says that a file of the store does not have what was synced to it.
var ErrDamaged = errors.New("a file lacks what was synced to it")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// An extent is the beginning of a file.
type extent struct {
	number uint64 // in the file's name; 0: there is none
	length uint64
	sum    uint32 // CRC-32C
}

// grow adds what was written to the file.
func (e *extent) grow(b []byte) {
	e.length, e.sum = e.length+uint64(len(b)), crc32.Update(e.sum, castagnoli, b)
}

// The kinds of files that have an extent.
const (
	kindLog = iota
	kindManifest
	kinds
)

// numbered returns the kind and the number of a file; 0 for a number if it is neither a log nor a manifest.
func numbered(base string) (kind int, number uint64) {
	digits, ok := strings.CutSuffix(base, ".log")
	if !ok {
		kind = kindManifest
		digits, ok = strings.CutPrefix(base, "MANIFEST-")
	}
	if number, err := strconv.ParseUint(digits, 10, 64); ok && err == nil {
		return kind, number
	}
	return kind, 0
}

// extents are what was synced last of each kind. On the disk each is its fields, big-endian, and a CRC-32C of all follows.
type extents [kinds]extent

const extentLen = 8 + 8 + 4

func (es *extents) append(b []byte) []byte {
	for _, e := range es {
		b = binary.BigEndian.AppendUint64(b, e.number)
		b = binary.BigEndian.AppendUint64(b, e.length)
		b = binary.BigEndian.AppendUint32(b, e.sum)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeExtents returns none for what append has not written, which a crash may leave.
func decodeExtents(b []byte) (es extents) {
	if len(b) < kinds*extentLen {
		return extents{}
	}
	for i := range es {
		e := b[i*extentLen:]
		es[i] = extent{binary.BigEndian.Uint64(e), binary.BigEndian.Uint64(e[8:]), binary.BigEndian.Uint32(e[16:])}
	}
	if !bytes.Equal(es.append(nil), b) {
		return extents{}
	}
	return es
}

// A witness writes SyncedFile, which is open while any log or manifest is. The zero value is ready.
type witness struct {
	mu      sync.Mutex // guards the fields below
	file    vfs.File
	users   int
	extents extents
	buf     []byte
}

// enter is called before a log or manifest is made in dir, and leave after it was closed. The first one empties the file, durably: a name in it that a crash has taken
// away may be given to another file now.
func (w *witness) enter(disk vfs.FS, dir string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.users == 0 {
		file, err := Opened(func() (vfs.File, error) {
			return disk.OpenReadWrite(disk.PathJoin(dir, SyncedFile), vfs.WriteCategoryUnspecified)
		})
		if err != nil {
			return err
		}
		w.file, w.extents = file, extents{}
		if err := errors.Join(w.writeLocked(), file.Sync()); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	w.users++
	return nil
}

func (w *witness) leave() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.users--; w.users > 0 {
		return nil
	}
	return w.file.Close()
}

// synced notes that e is durable.
func (w *witness) synced(kind int, e extent) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.extents[kind] = e
	return w.writeLocked()
}

func (w *witness) writeLocked() error {
	w.buf = w.extents.append(w.buf[:0])
	_, err := w.file.WriteAt(w.buf, 0)
	return err
}

// CheckSynced looks whether the store in dir, which is not open, has what was synced last to its log and its manifest. It changes nothing. A directory without a
// SyncedFile passes. Errors: ErrDamaged, or the disk's.
func CheckSynced(disk vfs.FS, dir string) error {
	b, err := readAll(disk, disk.PathJoin(dir, SyncedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	es := decodeExtents(b)
	names, err := disk.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if kind, number := numbered(name); number != 0 && number == es[kind].number {
			if err := es[kind].check(disk, disk.PathJoin(dir, name)); err != nil {
				return err
			}
		}
	}
	// A log is removed only when there is a later one. Pebble itself misses a manifest that it needs.
	if last := es[kindLog].number; last != 0 && !slices.ContainsFunc(names, func(name string) bool {
		kind, number := numbered(name)
		return kind == kindLog && number >= last
	}) {
		return fmt.Errorf("%w: %06d.log is missing", ErrDamaged, last)
	}
	return nil
}

// check looks whether the file begins with e.
func (e extent) check(disk vfs.FS, name string) error {
	b, err := readAll(disk, name)
	switch {
	case err != nil:
		return err
	case uint64(len(b)) < e.length:
		return fmt.Errorf("%w: %s has %d bytes of %d", ErrDamaged, disk.PathBase(name), len(b), e.length)
	case crc32.Checksum(b[:e.length], castagnoli) != e.sum:
		return fmt.Errorf("%w: the first %d bytes of %s have changed", ErrDamaged, e.length, disk.PathBase(name))
	}
	return nil
}

func readAll(disk vfs.FS, name string) ([]byte, error) {
	f, err := Opened(func() (vfs.File, error) { return disk.Open(name) })
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

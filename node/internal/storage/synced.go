package storage

import (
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

// Pebble takes damage near the end of its newest log, and anywhere in its manifest, for the place where a crash cut the file short, and goes on without the rest; nor does it miss a
// whole log. A replica would then have forgotten entries that it has acknowledged, and could elect a leader that never had them. Damage can be told from a crash only by what
// is known elsewhere (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018): so after each sync of these files, syncedFile is told how much of them is durable.
//
// That file is synced only before one that it names is removed. So it never says more than is true; after a loss of power it may say less, and then neither damage to the last writes before that
// is found, nor perhaps that a log is gone. It also names files that Pebble keeps and needs no more: damage to those counts as well.

// syncedFile is the name of the file, in the store's directory, that says what was synced.
const syncedFile = "SYNCED"

// ErrDamaged says that a file of the store does not have what was synced to it.
var ErrDamaged = errors.New("a file lacks what was synced to it")

// castagnoli is never changed.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// An extent is the beginning of a log or a manifest.
type extent struct {
	number uint64 // see numberOf
	length uint64
	sum    uint32 // CRC-32C
}

// grow adds what was written to the file.
func (e *extent) grow(b []byte) {
	e.length, e.sum = e.length+uint64(len(b)), crc32.Update(e.sum, castagnoli, b)
}

// numberOf is twice the number in the name of a log, and one more for a manifest: later files have higher ones. It is 0 for other files.
func numberOf(base string) uint64 {
	digits, log := strings.CutSuffix(base, ".log")
	digits, manifest := strings.CutPrefix(digits, "MANIFEST-")
	n, err := strconv.ParseUint(digits, 10, 63)
	switch {
	case err != nil || log == manifest:
		return 0
	case log:
		return 2 * n
	}
	return 2*n + 1
}

// appendExtents encodes syncedFile: a count of 4 bytes, the fields of each extent, and a CRC-32C of all that, big-endian. What follows is left over from before.
func appendExtents(b []byte, es []extent) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(es)))
	for _, e := range es {
		b = binary.BigEndian.AppendUint64(b, e.number)
		b = binary.BigEndian.AppendUint64(b, e.length)
		b = binary.BigEndian.AppendUint32(b, e.sum)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeExtents returns none for what appendExtents has not written, which a crash may leave.
func decodeExtents(b []byte) (es []extent) {
	const each = 8 + 8 + 4
	if len(b) < 4 {
		return nil
	}
	end := 4 + each*uint64(binary.BigEndian.Uint32(b))
	if uint64(len(b)) < end+4 || binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return nil
	}
	for e := range slices.Chunk(b[4:end], each) {
		es = append(es, extent{binary.BigEndian.Uint64(e), binary.BigEndian.Uint64(e[8:]), binary.BigEndian.Uint32(e[16:])})
	}
	return es
}

// survey returns what syncedFile in dir says, and the names of the logs and manifests there, by number.
func survey(disk vfs.FS, dir string) ([]extent, map[uint64]string, error) {
	f, err := Opened(func() (vfs.File, error) { return disk.Open(disk.PathJoin(dir, syncedFile)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	b, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, nil, err
	}
	names, err := disk.List(dir)
	files := map[uint64]string{}
	for _, name := range names {
		if n := numberOf(name); n != 0 {
			files[n] = disk.PathJoin(dir, name)
		}
	}
	return decodeExtents(b), files, err
}

// CheckSynced looks whether the store in dir, which is not open, has what was synced to its logs and manifests. It changes nothing. A directory without
// syncedFile passes. Errors: ErrDamaged, or the disk's.
func CheckSynced(disk vfs.FS, dir string) error {
	es, files, err := survey(disk, dir)
	if err != nil {
		return err
	}
	foreign := false // there is a later file than all that it names: a binary that knows nothing of it may have run here, and removed some
	for n := range files {
		foreign = foreign || !slices.ContainsFunc(es, func(e extent) bool { return e.number >= n })
	}
	for _, e := range es {
		name, there := files[e.number]
		switch {
		case there:
			if err := e.check(disk, name); err != nil {
				return err
			}
		case e.length > 0 && !foreign:
			return fmt.Errorf("%w: the log or manifest %06d is missing", ErrDamaged, e.number/2)
		}
	}
	return nil
}

// check looks whether the file begins with e.
func (e extent) check(disk vfs.FS, name string) error {
	f, err := Opened(func() (vfs.File, error) { return disk.Open(name) })
	if err != nil {
		return err
	}
	sum := crc32.New(castagnoli)
	n, err := io.Copy(sum, io.LimitReader(f, int64(e.length)))
	switch err := errors.Join(err, f.Close()); {
	case err != nil:
		return err
	case uint64(n) < e.length:
		return fmt.Errorf("%w: %s has %d bytes of %d", ErrDamaged, disk.PathBase(name), n, e.length)
	case sum.Sum32() != e.sum:
		return fmt.Errorf("%w: the first %d bytes of %s have changed", ErrDamaged, e.length, disk.PathBase(name))
	}
	return nil
}

// A witness keeps syncedFile. Each who writes that has it open by itself. The zero value is ready.
type witness struct {
	mu      sync.Mutex // guards the fields below. It is held while the file is read or written, so that a later write says no less; never over a sync
	loaded  bool
	extents []extent
	buf     []byte
}

// open opens syncedFile in dir. The first time it forgets, durably, the files that are gone: their names may be given to others now.
func (w *witness) open(disk vfs.FS, dir string) (vfs.File, error) {
	f, err := Opened(func() (vfs.File, error) {
		return disk.OpenReadWrite(disk.PathJoin(dir, syncedFile), vfs.WriteCategoryUnspecified)
	})
	if err != nil {
		return nil, err
	}
	first, err := w.load(disk, dir, f)
	if first && err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (w *witness) load(disk vfs.FS, dir string, f vfs.File) (first bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.loaded {
		return false, nil
	}
	es, files, err := survey(disk, dir)
	if err != nil {
		return false, err
	}
	w.loaded, w.extents = true, slices.DeleteFunc(es, func(e extent) bool { return files[e.number] == "" })
	return true, w.writeLocked(f)
}

// note writes to f, which open returned, that e is durable.
func (w *witness) note(f vfs.File, e extent) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.extents = append(w.withoutLocked(e.number), e)
	return w.writeLocked(f)
}

// forget is called before a file is removed, used again or replaced.
func (w *witness) forget(disk vfs.FS, name string) error {
	number := numberOf(disk.PathBase(name))
	if number == 0 {
		return nil
	}
	f, err := w.open(disk, disk.PathDir(name))
	if err != nil {
		return err
	}
	named, err := w.drop(f, number)
	if named && err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (w *witness) drop(f vfs.File, number uint64) (named bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := len(w.extents)
	if w.extents = w.withoutLocked(number); len(w.extents) == before {
		return false, nil
	}
	return true, w.writeLocked(f)
}

func (w *witness) withoutLocked(number uint64) []extent {
	return slices.DeleteFunc(w.extents, func(e extent) bool { return e.number == number })
}

func (w *witness) writeLocked(f vfs.File) error {
	w.buf = appendExtents(w.buf[:0], w.extents)
	_, err := f.WriteAt(w.buf, 0)
	return err
}

// A testimony is the witness's part in one log or manifest that is being written.
type testimony struct {
	w    *witness
	file vfs.File // syncedFile
}

// begin notes a new file in dir, which is empty.
func (w *witness) begin(disk vfs.FS, dir string, e extent) (testimony, error) {
	f, err := w.open(disk, dir)
	if err != nil {
		return testimony{}, err
	}
	if err := w.note(f, e); err != nil {
		return testimony{}, errors.Join(err, f.Close())
	}
	return testimony{w, f}, nil
}

// synced notes that e is durable. Without a witness it does nothing, and so does close.
func (t testimony) synced(e extent) error {
	if t.w == nil {
		return nil
	}
	return t.w.note(t.file, e)
}

func (t testimony) close() error {
	if t.w == nil {
		return nil
	}
	return t.file.Close()
}

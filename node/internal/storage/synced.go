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

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble treats corruption near the end of its newest log, or anywhere in its manifest, as a write
// torn by a crash, and drops the rest of the file. It does not notice a missing log either. A
// replica could so lose entries that it acknowledged, and help elect a leader that never had them.
// Telling corruption from a crash needs information stored elsewhere (Alagappan et al.,
// "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018). So after each sync of a log or
// manifest, a sync journal records how much of the file is durable.
//
// The journal itself is synced only before a file that it lists is removed. It never claims more
// than is durable, but after a power loss it may claim less. Corruption of the last writes, or a
// missing log, may then go unnoticed.

// journalFile is the name of the sync journal in the store's directory.
const journalFile = "SYNCED"

// ErrDamaged reports that a file of the store has lost data that was synced to it.
var ErrDamaged = errors.New("a file lacks what was synced to it")

// castagnoli is read-only.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// An extent describes a prefix of a log or manifest.
type extent struct {
	id     uint64 // see fileID
	length uint64
	sum    uint32 // CRC-32C
}

// grow extends e by bytes that were appended to the file.
func (e *extent) grow(b []byte) {
	e.length, e.sum = e.length+uint64(len(b)), crc32.Update(e.sum, castagnoli, b)
}

func (e extent) isLog() bool { return e.id%2 == 0 }

// name returns the name that Pebble gives the file.
func (e extent) name() string {
	if e.isLog() {
		return fmt.Sprintf("%06d.log", e.id/2)
	}
	return fmt.Sprintf("MANIFEST-%06d", e.id/2)
}

// fileID returns 2n for log number n, 2n+1 for manifest number n, and 0 for other files. Later
// files have higher IDs.
func fileID(base string) uint64 {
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

// appendExtents encodes the journal, big-endian: a 4-byte count, the fields of each extent, and a
// CRC-32C of all that. Any bytes after these in the file are left over from a longer version.
func appendExtents(b []byte, es []extent) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(es)))
	for _, e := range es {
		b = binary.BigEndian.AppendUint64(b, e.id)
		b = binary.BigEndian.AppendUint64(b, e.length)
		b = binary.BigEndian.AppendUint32(b, e.sum)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeExtents returns no extents for invalid data, which a crash may leave behind.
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

// readJournal returns the extents in the journal of dir, and the paths of the logs and manifests in
// dir by ID.
func readJournal(disk vfs.FS, dir string) ([]extent, map[uint64]string, error) {
	f, err := Opened(func() (vfs.File, error) { return disk.Open(disk.PathJoin(dir, journalFile)) })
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
		if n := fileID(name); n != 0 {
			files[n] = disk.PathJoin(dir, name)
		}
	}
	return decodeExtents(b), files, err
}

// CheckSynced verifies that the needed logs and manifest in dir have what was synced to them. The
// store must be closed, and is not modified. A directory without a journal passes. The error is
// ErrDamaged or a disk error.
func CheckSynced(disk vfs.FS, dir string) error {
	es, files, err := readJournal(disk, dir)
	if err != nil {
		return err
	}
	// A file newer than all entries may be a listed log that was recycled. It may also come from a
	// binary without the journal, which may have removed listed files.
	foreign := false
	for n := range files {
		foreign = foreign || newerThanAll(n, es)
	}
	for _, e := range es {
		name, there := files[e.id]
		var err error
		switch {
		case there:
			err = e.check(disk, name)
		case e.length > 0 && !foreign:
			err = fmt.Errorf("%w: the log or manifest %06d is missing", ErrDamaged, e.id/2)
		}
		harmless := errors.Is(err, ErrDamaged) && e.obsolete(disk, dir, es)
		if err != nil && !harmless {
			return err
		}
	}
	return nil
}

func newerThanAll(id uint64, es []extent) bool {
	return !slices.ContainsFunc(es, func(e extent) bool { return e.id >= id })
}

// check verifies that the file begins with the bytes that e describes.
func (e extent) check(disk vfs.FS, name string) error {
	f, err := Opened(func() (vfs.File, error) { return disk.Open(name) })
	if err != nil {
		return err
	}
	return e.checkAndClose(f)
}

func (e extent) checkAndClose(f vfs.File) error {
	sum := crc32.New(castagnoli)
	n, err := io.Copy(sum, io.LimitReader(f, int64(e.length)))
	switch err := errors.Join(err, f.Close()); {
	case err != nil:
		return err
	case uint64(n) < e.length:
		return fmt.Errorf("%w: %s has %d bytes of %d", ErrDamaged, e.name(), n, e.length)
	case sum.Sum32() != e.sum:
		return fmt.Errorf("%w: the first %d bytes of %s have changed", ErrDamaged, e.length, e.name())
	}
	return nil
}

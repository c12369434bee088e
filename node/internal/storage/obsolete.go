package storage

import (
	"encoding/binary"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// The tags of the first two fields of a record in Pebble's manifest. Both fields are optional.
const (
	tagComparer = 1
	tagFirstLog = 2
)

// obsolete reports whether Pebble will never read the file of e again. Pebble keeps such logs in order
// to recycle them, and it keeps the previous manifest. In case of doubt, a file is not obsolete.
func (e extent) obsolete(disk vfs.FS, dir string, journal []extent) bool {
	name, err := atomicfs.ReadMarker(disk, dir, "manifest")
	i := slices.IndexFunc(journal, func(m extent) bool { return m.id == fileID(name) })
	if err != nil || i < 0 {
		return false
	}
	manifest := journal[i]
	if !e.isLog() {
		return e.id < manifest.id
	}
	f, err := disk.Open(disk.PathJoin(dir, name))
	if err != nil {
		return false
	}
	defer f.Close()
	return e.id/2 < firstNeededLog(io.LimitReader(f, int64(manifest.length)))
}

// firstNeededLog returns the number of the oldest log whose writes may be missing from the tables. It
// reads the manifest up to the first damaged record.
func firstNeededLog(manifest io.Reader) (first uint64) {
	records := record.NewReader(manifest, 0)
	for {
		r, err := records.Next()
		if err != nil {
			return first
		}
		edit, err := io.ReadAll(r)
		if err != nil {
			return first
		}
		first = max(first, firstLogOf(edit))
	}
}

// firstLogOf returns the log number in a record of the manifest, or 0.
func firstLogOf(edit []byte) uint64 {
	if len(edit) > 0 && edit[0] == tagComparer {
		length, n := binary.Uvarint(edit[1:])
		if n <= 0 || length > uint64(len(edit)-1-n) {
			return 0
		}
		edit = edit[1+n+int(length):]
	}
	if len(edit) == 0 || edit[0] != tagFirstLog {
		return 0
	}
	number, _ := binary.Uvarint(edit[1:])
	return number
}

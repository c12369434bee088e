package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"strings"

	pb "github.com/lni/dragonboat/v4/raftpb"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// Dragonboat panics if a snapshot's file is missing or damaged, and does not export the code that reads
// the file. The file has a padded header, blocks that each end with a CRC-32, and a tail. The blocks
// hold an empty table of client sessions, and then the state.
const (
	snapshotVersion = 2
	headerBytes     = 1024
	blockBytes      = 2<<20 + crc32.Size
	sessionBytes    = 16
	tailBytes       = 16
	tailMagic       = "\x3f\x5b\xcb\xf1\xfa\xba\x81\x9f"
	maxSessions     = 4096
	// shrunkSize is the size of the file after dragonboat has removed the state from it, which it does
	// once the state machine has that state.
	shrunkSize = headerBytes + sessionBytes + crc32.Size + tailBytes
)

func isSnapshotFile(name string) bool { return strings.HasSuffix(name, ".gbsnap") }

// snapshotFile returns the path of a snapshot's file. The path in the snapshot's record is outdated if
// the directory has moved.
func (h *Host) snapshotFile(id Replica, index uint64) string {
	name := fmt.Sprintf("snapshot-%016X", index)
	return filepath.Join(h.dirOf(id), name, name+".gbsnap")
}

// checkSnapshotFile verifies the header and the first block, which dragonboat reads by itself. The other
// blocks are read through a snapshotReader. It reports whether the file still holds the state.
func checkSnapshotFile(fs raftvfs.FS, name string) (hasState bool, err error) {
	f, err := fs.Open(name)
	if err != nil {
		return false, err
	}
	b, err := io.ReadAll(io.LimitReader(f, headerBytes+blockBytes+tailBytes))
	if err := errors.Join(err, f.Close()); err != nil {
		return false, err
	}
	if !validSnapshotStart(b) {
		return false, fmt.Errorf("%w: %s", storage.ErrDamaged, filepath.Base(name))
	}
	return len(b) > shrunkSize, nil
}

// validSnapshotStart reports whether b is a header and a block, followed by tailBytes other bytes.
func validSnapshotStart(b []byte) bool {
	if len(b) < shrunkSize {
		return false
	}
	size := binary.LittleEndian.Uint64(b)
	if size > headerBytes-8-crc32.Size {
		return false
	}
	header := b[8 : 8+size+crc32.Size]
	hasChecksum := binary.BigEndian.Uint32(header[size:]) != 0 // A shrunk file has none.
	if hasChecksum && !endsWithChecksum(header) {
		return false
	}
	return validHeader(header[:size]) && endsWithChecksum(b[headerBytes:len(b)-tailBytes])
}

func validHeader(b []byte) bool {
	defer func() { _ = recover() }() // Dragonboat's decoder does not check all lengths.
	var h pb.SnapshotHeader
	if h.Unmarshal(b) != nil {
		return false
	}
	return h.Version == snapshotVersion && h.ChecksumType == pb.CRC32IEEE && h.CompressionType == pb.NoCompression
}

func endsWithChecksum(b []byte) bool {
	end := len(b) - crc32.Size
	return crc32.ChecksumIEEE(b[:end]) == binary.BigEndian.Uint32(b[end:])
}

// shrunkFile returns the content of a snapshot's file without the state. It is the same for all snapshots.
func shrunkFile() []byte {
	header := pb.MustMarshal(&pb.SnapshotHeader{Version: snapshotVersion, ChecksumType: pb.CRC32IEEE})
	b := make([]byte, headerBytes+sessionBytes, shrunkSize)
	binary.LittleEndian.PutUint64(b, uint64(len(header)))
	copy(b[8:], header)
	binary.LittleEndian.PutUint64(b[headerBytes:], maxSessions)
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[headerBytes:]))
	b = binary.LittleEndian.AppendUint64(b, sessionBytes+crc32.Size)
	return append(b, tailMagic...)
}

// recreateSnapshotFile replaces the file of a snapshot whose state is in the database. After a crash in
// between, the next start replaces the file again.
func (h *Host) recreateSnapshotFile(name string) error {
	if err := h.files.recreateDir(filepath.Dir(name)); err != nil {
		return err
	}
	if err := writeFile(h.c.FS, name, shrunkFile()); err != nil {
		return err
	}
	return syncDir(h.c.FS, filepath.Dir(name))
}

// A snapshotReader turns dragonboat's panic about a damaged block into an error.
type snapshotReader struct{ blocks io.Reader }

func (r snapshotReader) Read(b []byte) (n int, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: received snapshot: %v", storage.ErrDamaged, p)
		}
	}()
	return r.blocks.Read(b)
}

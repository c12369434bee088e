package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// CheckTable verifies the checksums of a table's footer and blocks. It bypasses Pebble's cache
// and the guard, so damage does not fail the store; IsDamage recognizes the error.
//
// CheckTable calls read after each block. If read returns false, CheckTable stops and returns nil.
func CheckTable(disk vfs.FS, uses *Uses, name string, read func(bytes int) bool) error {
	use := uses.Begin()
	table, err := openTable(disk, name)
	use.End()
	if err != nil {
		return tableError(disk.PathBase(name), err)
	}
	defer table.reader.Close()
	var buf []byte
	for _, h := range table.blocks {
		n := int(h.Length) + block.TrailerLen
		buf = slices.Grow(buf[:0], n)[:n]
		use := uses.Begin()
		_, err := table.file.ReadAt(buf, int64(h.Offset))
		use.End()
		if err == nil {
			err = checkBlock(table.reader.BlockReader().ChecksumType(), buf, h)
		}
		if err != nil {
			return tableError(disk.PathBase(name), err)
		}
		if !read(n) {
			break
		}
	}
	return nil
}

// checkBlock verifies a block that is followed by its trailer. After a mismatch, Pebble's own
// ValidateChecksum searches for the flipped bit, which takes seconds in a large block.
func checkBlock(kind block.ChecksumType, b []byte, h block.Handle) error {
	if kind != block.ChecksumTypeCRC32c && kind != block.ChecksumTypeXXHash64 { // Checksum would panic.
		return fmt.Errorf("unknown checksum type %d", kind)
	}
	data, compression, stored := b[:h.Length], b[h.Length], binary.LittleEndian.Uint32(b[h.Length+1:])
	summer := block.Checksummer{Type: kind}
	if summer.Checksum(data, compression) != stored {
		return fmt.Errorf("block %d/%d: checksum mismatch", h.Offset, h.Length)
	}
	return nil
}

// tableError takes every error for damage that does not come from the operating system.
func tableError(name string, err error) error {
	if errors.As(err, new(syscall.Errno)) {
		return fmt.Errorf("table %s: %w", name, err)
	}
	return fmt.Errorf("%w: table %s: %w", ErrDamaged, name, err)
}

type openedTable struct {
	file   vfs.File
	reader *sstable.Reader // owns file
	blocks []block.Handle
}

// openTable reads and verifies the footer and the indexes.
func openTable(disk vfs.FS, name string) (openedTable, error) {
	f, err := disk.Open(name)
	if err != nil {
		return openedTable{}, err
	}
	dropPageCache(f)
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return openedTable{}, errors.Join(err, f.Close())
	}
	options := &pebble.Options{}
	options.EnsureDefaults()
	reader, err := sstable.NewReader(context.Background(), readable, options.MakeReaderOptions())
	if err != nil {
		return openedTable{}, errors.Join(err, f.Close())
	}
	layout, err := reader.Layout()
	if err != nil {
		return openedTable{}, errors.Join(err, reader.Close())
	}
	return openedTable{f, reader, blocksOf(layout)}, nil
}

// blocksOf lists the blocks of a table. Pebble's own ValidateBlockChecksums leaves out the value blocks,
// and cannot be paced.
func blocksOf(l *sstable.Layout) (all []block.Handle) {
	for _, b := range l.Data {
		all = append(all, b.Handle)
	}
	for _, b := range l.Filter {
		all = append(all, b.Handle)
	}
	all = slices.Concat(all, l.Index, l.ValueBlock)
	all = append(all, l.TopIndex, l.RangeDel, l.RangeKey, l.ValueIndex, l.BlobReferenceIndex, l.Properties, l.MetaIndex)
	return slices.DeleteFunc(all, func(h block.Handle) bool { return h.Length == 0 })
}

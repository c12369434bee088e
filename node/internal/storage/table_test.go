package storage

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/block"
)

// checkBlock accepts what Pebble accepts. It reports a flipped bit without Pebble's search for that bit,
// which ends in pebble.ErrCorruption.
func TestCheckBlock_LargeValue(t *testing.T) {
	h := block.Handle{Length: 500 << 10}
	for _, kind := range []block.ChecksumType{block.ChecksumTypeCRC32c, block.ChecksumTypeXXHash64} {
		summer := block.Checksummer{Type: kind}
		b := make([]byte, h.Length+1)
		b = binary.LittleEndian.AppendUint32(b, summer.Checksum(b[:h.Length], 0))
		if err := errors.Join(block.ValidateChecksum(kind, b, h), checkBlock(kind, b, h)); err != nil {
			t.Errorf("%v, intact: %v", kind, err)
		}
		b[0] ^= 1
		if err := checkBlock(kind, b, h); err == nil || errors.Is(err, pebble.ErrCorruption) {
			t.Errorf("%v, flipped: got %v, want a mismatch that Pebble has not examined", kind, err)
		}
	}
}

package raft

import (
	"testing"
)

// No header causes a panic, and no header makes a changed block valid.
func FuzzValidSnapshotStart(f *testing.F) {
	f.Add(shrunkFile()[:64])
	f.Add([]byte{0xff, 3})
	f.Fuzz(func(t *testing.T, header []byte) {
		b := shrunkFile()
		copy(b[:headerBytes], header)
		b[headerBytes] ^= 1
		if validSnapshotStart(b) {
			t.Errorf("with the header %x, a changed block is valid", header)
		}
	})
}

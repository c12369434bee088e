package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/crdt/internal/crdtpb"
)

// Digest returns the versions of the logs that have entries, in no order.
func (s *State) Digest() (digest []*crdtpb.Version) {
	for id, w := range s.active {
		if w.log.Len() > 0 {
			digest = append(digest, s.Version(id))
		}
	}
	return digest
}

// Checksum returns a hash of the digest.
func (s *State) Checksum() (sum uint64) {
	for _, v := range s.Digest() {
		sum += hash(hash(v.Writer, v.Through), v.Extra)
	}
	return sum
}

// Version returns how much of a writer's log this replica has.
func (s *State) Version(id uint64) *crdtpb.Version {
	v := &crdtpb.Version{Writer: id, Through: s.Through(id)}
	if w := s.writers[id]; w != nil {
		w.after(w.through, func(e *entry) bool {
			v.Extra = hash(v.Extra, e.seq)
			return true
		})
	}
	return v
}

// Through returns the sequence number up to which this replica has all of a writer's log.
func (s *State) Through(id uint64) uint64 {
	if w := s.writers[id]; w != nil {
		return w.through
	}
	return 0
}

// LastWrite returns the sequence number of the newest entry in this replica's own log, or 0.
func (s *State) LastWrite() uint64 {
	if s.self.log != nil {
		if e, ok := s.self.log.Max(); ok {
			return e.seq
		}
	}
	return 0
}

// Ahead reports whether version a of a log may have entries that version b lacks. Entries beyond
// Through count too, because a writer that crashes during a transfer never completes it.
func Ahead(a, b *crdtpb.Version) bool {
	return a.GetThrough() > b.GetThrough() || a.GetExtra() != 0 && a.GetExtra() != b.GetExtra()
}

func hash(a, b uint64) uint64 {
	var buf [16]byte
	binary.LittleEndian.PutUint64(buf[:], a)
	binary.LittleEndian.PutUint64(buf[8:], b)
	return xxhash.Sum64(buf[:])
}

package disk

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
)

// incomingSnapshotTimeout is how long after its last chunk an incoming snapshot is counted at most.
// By then its connection has ended, or it will not be restored. The received size of a rejected
// snapshot is remembered only for the same time, because the next snapshot may be smaller.
const incomingSnapshotTimeout = 15 * time.Minute

// incomingSnapshots tracks the snapshots that other nodes are sending. Each snapshot needs disk
// space twice: once as it is received, and again when the state is restored from it. The zero value
// is ready to use.
type incomingSnapshots struct {
	mu      sync.Mutex // guards the fields below
	started int        // number of snapshots that have begun
	// receiving holds the latest snapshot of each shard until it is rejected or restored.
	receiving map[uint64]incomingSnapshot
	// rejected holds, by shard, a snapshot that did not fit, as of the chunk that was rejected.
	rejected map[uint64]incomingSnapshot
}

type incomingSnapshot struct {
	raftnet.SnapshotProgress               // as of the latest chunk
	order                    int           // position in the order of starts
	at                       time.Duration // when that chunk arrived
}

// fits reports whether a disk with the given free bytes has room for a, and records a if so.
//
// There must also be room to restore the completely received snapshots and the received parts of
// snapshots that began earlier. The first snapshot therefore gets through, and the others follow.
// If a shard's previous snapshot was rejected partway, the new one needs room for at least that
// size from the start. Otherwise it would be sent and rejected over and over.
func (s *incomingSnapshots) fits(a raftnet.SnapshotProgress, free uint64, now time.Duration, restored func(raftnet.SnapshotProgress) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.receiving == nil {
		s.receiving, s.rejected = map[uint64]incomingSnapshot{}, map[uint64]incomingSnapshot{}
	}
	was := s.receiving[a.Shard]
	next := incomingSnapshot{a, was.order, now}
	if was.order == 0 || a.Bytes <= was.Bytes { // A new snapshot begins.
		s.started++
		next.order = s.started
	}
	// Restoring the part received so far takes the same space again.
	needs, rejected := a.Bytes, s.rejected[a.Shard]
	remembered := now-rejected.at < incomingSnapshotTimeout && rejected.Bytes > a.Bytes
	if remembered {
		needs += 2 * (rejected.Bytes - a.Bytes) // The part that is still expected counts twice.
	}
	for shard, x := range s.receiving {
		if now-x.at >= incomingSnapshotTimeout || restored(x.SnapshotProgress) {
			delete(s.receiving, shard)
		} else if shard != a.Shard && (x.Whole || x.order < next.order) {
			needs += x.Bytes
		}
	}
	if free >= needs {
		s.receiving[a.Shard] = next
		return true
	}
	delete(s.receiving, a.Shard)
	if !remembered {
		s.rejected[a.Shard] = next
	}
	return false
}

// NoRoom reports whether the disk lacks the space for a snapshot that a peer is sending. restored
// reports whether an earlier snapshot no longer needs space.
func (s *Store) NoRoom(a raftnet.SnapshotProgress, restored func(raftnet.SnapshotProgress) bool) bool {
	use := s.Guard.Uses().Begin()
	defer use.End()
	u, err := s.rt.Env.FS.GetDiskUsage(s.dir.Path())
	if err != nil { // The free space is unknown.
		return false
	}
	return !s.incoming.fits(a, usable(u), s.rt.Clock.Now(), restored)
}

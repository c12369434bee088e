package node

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/raftnet"
)

// arrivalEnds is how long after its last chunk an incoming snapshot is counted at most. By then its
// connection has ended, or it will not be restored. The received size of a rejected snapshot is
// remembered only for the same time, because the next snapshot may be smaller.
const arrivalEnds = 15 * time.Minute

// arrivals tracks the snapshots that other nodes are sending. Each snapshot needs disk space twice:
// once as it is received, and again when the state is restored from it. The zero value is ready to
// use.
type arrivals struct {
	mu    sync.Mutex // guards the fields below
	begun int        // number of snapshots that have begun
	// coming holds the latest snapshot of each shard until it is rejected or restored.
	coming map[uint64]arrival
	// refused holds, by shard, a snapshot that did not fit, as of the chunk that was rejected.
	refused map[uint64]arrival
}

type arrival struct {
	raftnet.Arrival               // as of the latest chunk
	order           int           // position in the order of starts
	at              time.Duration // when that chunk arrived
}

// fits reports whether a disk with the given free bytes has room for a, and records a if so.
//
// There must also be room to restore the completely received snapshots and the received parts of
// snapshots that began earlier. The first snapshot therefore gets through, and the others follow.
// If a shard's previous snapshot was rejected partway, the new one needs room for at least that
// size from the start. Otherwise it would be sent and rejected over and over.
func (s *arrivals) fits(a raftnet.Arrival, free uint64, now time.Duration, restored func(raftnet.Arrival) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.coming == nil {
		s.coming, s.refused = map[uint64]arrival{}, map[uint64]arrival{}
	}
	was := s.coming[a.Shard]
	next := arrival{a, was.order, now}
	if was.order == 0 || a.Bytes <= was.Bytes { // A new snapshot begins.
		s.begun++
		next.order = s.begun
	}
	// Restoring the part received so far takes the same space again.
	needs, former := a.Bytes, s.refused[a.Shard]
	remembered := now-former.at < arrivalEnds && former.Bytes > a.Bytes
	if remembered {
		needs += 2 * (former.Bytes - a.Bytes) // The part that is still expected counts twice.
	}
	for shard, x := range s.coming {
		if now-x.at >= arrivalEnds || restored(x.Arrival) {
			delete(s.coming, shard)
		} else if shard != a.Shard && (x.Whole || x.order < next.order) {
			needs += x.Bytes
		}
	}
	if free >= needs {
		s.coming[a.Shard] = next
		return true
	}
	delete(s.coming, a.Shard)
	if !remembered {
		s.refused[a.Shard] = next
	}
	return false
}

// noRoom reports whether the disk lacks the space for an incoming snapshot.
func (n *Node) noRoom(a raftnet.Arrival) bool {
	// The node's replicas are starting, and dragonboat would fail if files appeared and disappeared
	// in the meantime.
	if n.cluster.Load() == nil {
		return true
	}
	use := n.disk.log.Uses().Begin()
	defer use.End()
	u, err := n.env.FS.GetDiskUsage(n.c.Dir)
	if err != nil { // The usage is unknown.
		return false
	}
	free := u.AvailBytes - min(u.AvailBytes, fullAt(u)/4)
	return !n.disk.arrivals.fits(a, free, n.env.Clock.Now(), n.restored)
}

// restored reports whether the replica for which a is destined has reached the snapshot's state or
// no longer exists.
func (n *Node) restored(a raftnet.Arrival) bool {
	g := n.group(int(a.Shard))
	if g == nil { // The node has only just started.
		return false
	}
	l := g.here()
	if l == nil || l.replica != a.Replica {
		return true
	}
	m := l.machine.Load()
	return m != nil && m.Applied() >= a.Applied
}

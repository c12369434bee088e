package raft

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// A sleeping replica gets no ticks, so it sends no heartbeats and starts no election. It still
// handles every message and request at once. A sleep ends by itself unless it is renewed, so no lost
// message can leave a replica asleep.

// A sleeper decides whether a replica gets ticks.
type sleeper struct {
	until     atomic.Int64  // the age of the host at which the sleep ends, or 0
	requests  atomic.Int32  // in progress; they need ticks to be repeated and to time out
	proposals atomic.Uint64 // see Host.Proposals
	ticked    atomic.Bool   // since the last call of SleepAsFollower
	ticks     uint64        // used only by the goroutine that ticks
}

// left returns how long the replica goes on sleeping, which is not positive if it is awake.
func (s *sleeper) left(now time.Duration) time.Duration {
	if s.requests.Load() > 0 {
		return 0
	}
	return time.Duration(s.until.Load()) - now
}

// sleepers maps shards to the sleepers of their running replicas. Readers take no lock.
type sleepers struct {
	m atomic.Pointer[map[uint64]*sleeper]
}

func (x *sleepers) all() map[uint64]*sleeper {
	if m := x.m.Load(); m != nil {
		return *m
	}
	return nil
}

// of returns the shard's sleeper, or a dummy if there is no replica here.
func (x *sleepers) of(shard uint64) *sleeper {
	if s := x.all()[shard]; s != nil {
		return s
	}
	return &sleeper{}
}

// set records whether the shard's replica runs. The caller holds Host.starting.
func (x *sleepers) set(shard uint64, runs bool) {
	m := map[uint64]*sleeper{}
	maps.Copy(m, x.all())
	delete(m, shard)
	if runs {
		m[shard] = &sleeper{}
	}
	x.m.Store(&m)
}

func (h *Host) age() time.Duration { return time.Since(h.opened) }

// Sleep withholds the ticks of the shard's replica for d, or until it is woken.
func (h *Host) Sleep(shard uint64, d time.Duration) {
	h.sleepers.of(shard).until.Store(int64(h.age() + d))
}

// SleepAsFollower is Sleep for a replica that has just been present at a roll call. It also resets
// the replica's election timer, which would otherwise add up the gaps between all sleeps.
func (h *Host) SleepAsFollower(c raftnet.Call, d time.Duration) {
	h.Sleep(c.Shard, d)
	if h.sleepers.of(c.Shard).ticked.Swap(false) {
		h.net.Heartbeat(c)
	}
}

// Asleep reports whether the shard's replica sleeps.
func (h *Host) Asleep(shard uint64) bool { return h.sleepers.of(shard).left(h.age()) > 0 }

// Wake ends the sleep of the shard's replica. It does not block.
func (h *Host) Wake(shard uint64) {
	if h.sleepers.of(shard).until.Swap(0) != 0 {
		syncx.Wake(h.woken)
	}
}

// beginRequest keeps the shard's replica awake until endRequest is called.
func (h *Host) beginRequest(shard uint64) *sleeper {
	s := h.sleepers.of(shard)
	s.requests.Add(1)
	if s.until.Load() != 0 {
		syncx.Wake(h.woken)
	}
	return s
}

// beginProposal is beginRequest for a request that changes the group. It ends the replica's sleep.
func (h *Host) beginProposal(shard uint64) *sleeper {
	s := h.beginRequest(shard)
	s.proposals.Add(1)
	s.until.Store(0)
	return s
}

func (s *sleeper) endRequest() { s.requests.Add(-1) }

// Proposals counts the entries, membership changes and transfers that were requested of the shard's
// replica. Unlike the log, the count also grows while the disk hangs.
func (h *Host) Proposals(shard uint64) uint64 { return h.sleepers.of(shard).proposals.Load() }

// Position returns where the replica here stands in its group. A stopped replica has no leader.
func (h *Host) Position(shard, replica uint64) owner.Position {
	leader, term := h.Leader(shard)
	return owner.Position{Leader: leader, Term: term, Last: h.c.Log.Last(shard, replica), Committed: h.c.Log.Committed(shard, replica)}
}

// LastChange returns an index after which the log of the replica here has no membership change.
func (h *Host) LastChange(shard, replica uint64) uint64 { return h.c.Log.LastChange(shard, replica) }

// PriorChange is like LastChange, but one membership change may follow the index.
func (h *Host) PriorChange(shard, replica uint64) uint64 { return h.c.Log.PriorChange(shard, replica) }

// CallRoll sends a roll call to a node, or drops it. It neither blocks nor keeps r.
func (h *Host) CallRoll(node string, r raftnet.RollCall) { h.net.CallRoll(node, r) }

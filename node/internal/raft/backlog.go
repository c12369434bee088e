package raft

import (
	"context"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A replica's backlog is the part of its leader's log that the replica lacks. Dragonboat sends the
// state only if the backlog has been compacted, although a log may be thousands of times as large as
// its state. So the host reports a backlog as compacted whenever the state is smaller.

// shortBacklog is the size of a backlog that costs about as much as sending an empty state.
const shortBacklog = 1 << 20

// A sender has what a local replica needs, as a leader, to let other replicas catch up.
type sender struct {
	id       Replica
	choice   sourceChoice
	longFrom atomic.Uint64 // the log from this index on is known to exceed shortBacklog
	snapshot atomic.Uint64 // dragonboat is known to have a snapshot with at least this index
}

// sender returns the sender of the shard's running replica, or nil. It takes no lock of the host, so
// dragonboat's workers may call it.
func (h *Host) sender(shard uint64) *sender {
	stored, _ := h.senders.Load(shard)
	s, _ := stored.(*sender)
	return s
}

// sourceFor returns what to send to a replica of the shard that needs the entries from next on.
func (h *Host) sourceFor(shard, next uint64) catchUpSource {
	s := h.sender(shard)
	if s == nil || h.c.StateBytes == nil {
		return fromLog
	}
	// Measuring the backlog may read far more than the part that is sent, and delays all shards of the worker.
	if s.choice.justChoseLog(next) {
		return fromLog
	}
	if next > s.longFrom.Load() {
		if h.c.Log.BytesFrom(shard, s.id.ID, next, shortBacklog) < shortBacklog {
			return fromLog
		}
		s.longFrom.Store(next)
	}
	chosen := s.choice.choose(next)
	if chosen != undecided {
		return chosen
	}
	// Stops with the decision, or at Close, which waits.
	h.comparisons.Go(func() { s.choice.decide(next, h.prepareSource(h.ctx, s, next)) })
	return notYet
}

// prepareSource returns fromState if the state is cheaper than the log and can be sent.
func (h *Host) prepareSource(ctx context.Context, s *sender, next uint64) catchUpSource {
	// The whole log has produced the state, so the state is never much larger.
	if next != firstIndex && !h.stateIsSmaller(ctx, s.id, next) {
		return fromLog
	}
	// Dragonboat expects a snapshot that covers the compacted entries, and panics if there is none.
	// The request fails if nothing was applied since the last snapshot, which is then recent enough.
	_ = h.Cut(ctx, s.id.Shard, keepAll)
	// The request also fails while another snapshot is being recorded.
	for attempts := 1; s.snapshot.Load() < next; attempts++ {
		if attempts == stateAttempts || !syncx.Sleep(ctx, h.c.Election()/2) {
			return fromLog
		}
		_ = h.Cut(ctx, s.id.Shard, keepAll)
	}
	return fromState
}

// stateIsSmaller compares the state with the log from next on. It reads no more than a few times the
// smaller one. Pebble's estimates would not do: they omit recent writes, include deleted data, and
// depend on compression.
func (h *Host) stateIsSmaller(ctx context.Context, id Replica, next uint64) bool {
	// A node that returns lags in all its shards, and their comparisons together would take every processor.
	// A comparison waits only briefly, because writes may need its replica.
	patience, cancel := context.WithTimeout(ctx, h.c.Election())
	defer cancel()
	if h.comparing.Lock(patience) == nil {
		defer h.comparing.Unlock()
	}
	for limit := uint64(2 * shortBacklog); ; limit *= 4 {
		backlog := h.c.Log.BytesFrom(id.Shard, id.ID, next, limit)
		state, err := h.c.StateBytes(ctx, id.Shard, backlog)
		switch {
		case err != nil:
			return false
		case state+shortBacklog <= backlog:
			return true
		case backlog < limit:
			return false
		}
	}
}

// beginStream implements raftnet.Config.Streaming.
func (h *Host) beginStream(shard uint64) (end func(arrived bool)) {
	s := h.sender(shard)
	if s == nil {
		return func(bool) {}
	}
	newest, _ := h.c.Log.GetSnapshot(shard, s.id.ID) // After an error, all replicas get the log.
	return s.choice.beginStream(newest.Index)
}

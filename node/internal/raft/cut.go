package raft

import (
	"context"
	"fmt"
	"math"

	"github.com/lni/dragonboat/v4"
)

// keepAll is a number of entries to keep with which a snapshot compacts nothing.
const keepAll = math.MaxInt64

// Cut records a snapshot and compacts the shard's log here. It removes the entries that are in the
// state, except for the last keep. The request may be refused, for example while dragonboat is
// compacting the log itself. After ErrOutcomeUnknown the compaction may still happen.
func (h *Host) Cut(ctx context.Context, shard, keep uint64) error {
	s := h.sender(shard)
	if s == nil || !h.enter() {
		return ErrClosed
	}
	defer h.long.Done()
	defer h.beginRequest(shard).endRequest()
	o := dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionOverhead: keep}
	rs, err := h.nh.RequestSnapshot(shard, o, h.timeout(10*h.c.Election()))
	if err != nil {
		return fmt.Errorf("cut log of shard %d: %w", shard, err)
	}
	select {
	case res := <-rs.ResultC():
		rs.Release()
		if !res.Completed() {
			return outcome(res)
		}
		s.snapshot.Store(res.SnapshotIndex())
		return h.dropSnapshotsBefore(s.id, res.SnapshotIndex())
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CutTo compacts the log to about the given size, if it is more than twice as large.
func (h *Host) CutTo(ctx context.Context, shard, replica, bytes uint64) error {
	entries, has := h.c.Log.Length(shard, replica)
	if has <= 2*bytes {
		return nil
	}
	return h.Cut(ctx, shard, entries*bytes/has)
}

package raft

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lni/dragonboat/v4"
)

// Confirm ends what the shard's replica here, as the leader and the only one that votes, has been confirming since there was another: see raftnet.Factory.Confirm. learner is one that does
// not vote.
func (h *Host) Confirm(shard, learner uint64) {
	h.mu.RLock()
	s, v := h.replicas[shard], h.leadsLocked(shard)
	h.mu.RUnlock()
	if v.Self {
		h.net.Confirm(shard, s.replica, v.Term, learner)
	}
}

// LeadAlone has the shard's replica here, which was just started, campaign as soon as its log says that nobody else votes, not when an election timeout has passed. The group must
// have no other member now: a log that is still replayed may not have come to it yet, and if that one leads it would be deposed.
func (h *Host) LeadAlone(shard uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s := h.replicas[shard]; s != nil && !h.closed {
		h.long.Add(1)
		go h.campaignAlone(shard, s) // stops when the replica leads or is stopped; Close waits for it
	}
}

func (h *Host) campaignAlone(shard uint64, s *started) {
	defer h.long.Done()
	look := time.NewTicker(h.tick)
	defer look.Stop()
	for h.runs(shard, s) {
		voters := h.Voters(shard)
		if leader, _ := h.Leader(shard); leader != 0 || len(voters) > 1 {
			return
		}
		if voters[s.replica] != "" { // dragonboat refuses while it has a change of the members to apply
			h.net.Campaign(shard, s.replica)
		}
		<-look.C
	}
}

func (h *Host) runs(shard uint64, s *started) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.replicas[shard] == s && !h.closed
}

// Read completes once everything that was committed in the group before the call has been applied here. It proves nothing about who
// leads: a follower's read is forwarded. Errors: ErrNotAppended if it was not sent, as for want of a leader; ErrOutcomeUnknown
// if no answer came within timeout; ErrClosed; that of ctx.
func (h *Host) Read(ctx context.Context, shard uint64, timeout time.Duration) error {
	h.mu.RLock()
	if h.closed {
		h.mu.RUnlock()
		return ErrClosed
	}
	rs, err := h.nh.ReadIndex(shard, max(timeout, 2*h.tick))
	h.mu.RUnlock()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotAppended, err)
	}
	return completed(ctx, rs)
}

// Propose appends cmd to the shard's log and waits until it was applied here. A nil error says just that: what came of the command
// is told to the replica's observer. ErrNotAppended says that it was not and will not be applied. Any other error leaves
// it open: the entry may be applied even later.
func (h *Host) Propose(ctx context.Context, shard uint64, cmd []byte, timeout time.Duration) error {
	h.mu.RLock()
	s := h.replicas[shard]
	if h.closed || s == nil {
		h.mu.RUnlock()
		return fmt.Errorf("%w: %w", ErrNotAppended, ErrClosed)
	}
	h.c.Log.Expect(shard, s.replica)
	rs, err := h.nh.Propose(s.session, cmd, max(timeout, 2*h.tick))
	h.mu.RUnlock()
	if err != nil {
		if errors.Is(err, dragonboat.ErrShardNotReady) || errors.Is(err, dragonboat.ErrSystemBusy) ||
			errors.Is(err, dragonboat.ErrShardNotFound) || errors.Is(err, dragonboat.ErrPayloadTooBig) {
			return fmt.Errorf("%w: %w", ErrNotAppended, err)
		}
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	select {
	case res := <-rs.AppliedC():
		rs.Release()
		return outcome(res)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, ctx.Err())
	}
}

// Cut removes from the shard's log here what is in the state, but for the last keep entries. It may be refused, as while dragonboat cuts the log by itself.
// ErrOutcomeUnknown: it may be done later.
func (h *Host) Cut(ctx context.Context, shard, keep uint64) error {
	if !h.enter() {
		return ErrClosed
	}
	defer h.long.Done()
	o := dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionOverhead: keep}
	rs, err := h.nh.RequestSnapshot(shard, o, 10*h.c.ElectionTimeout)
	if err != nil {
		return fmt.Errorf("cut log of shard %d: %w", shard, err)
	}
	return completed(ctx, rs)
}

// CutTo is Cut to about so many bytes, if the log has more than twice that.
func (h *Host) CutTo(ctx context.Context, shard, replica, bytes uint64) error {
	entries, has := h.c.Log.Length(shard, replica)
	if has <= 2*bytes {
		return nil
	}
	return h.Cut(ctx, shard, entries*bytes/has)
}

// completed waits until a request is through. It returns nil, what outcome does, or an error of ctx.
func completed(ctx context.Context, rs *dragonboat.RequestState) error {
	select {
	case res := <-rs.ResultC():
		rs.Release()
		return outcome(res)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// outcome is nil for a request that was done, ErrNotAppended for one that was dropped, and else ErrOutcomeUnknown.
func outcome(res dragonboat.RequestResult) error {
	switch {
	case res.Completed():
		return nil
	case res.Dropped():
		return ErrNotAppended
	}
	return ErrOutcomeUnknown
}

// Transfer asks for replica to become the shard's leader. It may come to nothing.
func (h *Host) Transfer(shard, replica uint64) error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.closed {
		return ErrClosed
	}
	if err := h.nh.RequestLeaderTransfer(shard, replica); err != nil {
		return fmt.Errorf("transfer leadership of shard %d to replica %d: %w", shard, replica, err)
	}
	return nil
}

package raft

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// FirstJoined is the lowest ID of a replica that joined a group. The replicas that bootstrapped the
// group have lower IDs. Dragonboat must be told at every start whether a replica joined, and this
// lets the ID answer that.
const FirstJoined = 16

// Members reads the group's replicas from a quorum. Like Read, it waits until the committed entries are
// applied here. It can return ErrNotAppended, ErrClosed or the error of ctx.
func (h *Host) Members(ctx context.Context, shard uint64, timeout time.Duration) (owner.Members, error) {
	if !h.enter() {
		return owner.Members{}, ErrClosed
	}
	defer h.long.Done()
	defer h.beginRequest(shard).endRequest()
	ctx, cancel := h.withTimeout(ctx, timeout)
	defer cancel()
	_, term := h.Leader(shard)
	size := h.size(shard)
	steps := size.steps()
	m, err := h.membership(ctx, shard)
	if err == nil {
		err = h.awaitHeld(ctx, shard, timeout)
	}
	if err != nil {
		return owner.Members{}, fmt.Errorf("read members of shard %d: %w: %w", shard, ErrNotAppended, err)
	}
	h.mu.RLock()
	s := h.replicas[shard]
	h.mu.RUnlock()
	if s == nil || !h.c.Log.Keeps(shard, s.replica, m.ConfigChangeID) {
		// A crash could undo the change here while the removed replica is being deleted.
		return owner.Members{}, fmt.Errorf("read members of shard %d: %w: their last change is not saved yet", shard, ErrNotAppended)
	}
	if len(m.Nodes) < manyVoters {
		size.read(term, steps)
	}
	return owner.Members{Change: m.ConfigChangeID, Voters: m.Nodes, Learners: m.NonVotings}, nil
}

// membership reads the members until ctx ends. Dragonboat's own call ends by waiting for the state
// machine regardless of ctx, and the state machine may be waiting for a disk.
func (h *Host) membership(ctx context.Context, shard uint64) (*dragonboat.Membership, error) {
	type answer struct {
		m   *dragonboat.Membership
		err error
	}
	read := make(chan answer, 1)
	go func() {
		// Stops when the state machine is free. After a store failure, that is when the log is
		// released.
		m, err := h.nh.SyncGetShardMembership(ctx, shard)
		read <- answer{m, err}
	}()
	select {
	case a := <-read:
		return a.m, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Change changes the members by one step, provided that their last change is still from. A nil
// error means that the change was applied here. ErrNotAppended means that it was not made or was
// rejected, and ErrOutcomeUnknown that it may have been made.
func (h *Host) Change(ctx context.Context, shard, from uint64, s owner.Step, timeout time.Duration) error {
	if !h.enter() {
		return ErrClosed
	}
	defer h.long.Done()
	h.size(shard).step() // before the group can grow
	defer h.beginProposal(shard).endRequest()
	ctx, cancel := h.withTimeout(ctx, timeout)
	defer cancel()
	var err error
	switch s.Kind {
	case owner.AddLearner:
		err = h.nh.SyncRequestAddNonVoting(ctx, shard, s.Replica, s.Node, from)
	case owner.Promote:
		err = h.nh.SyncRequestAddReplica(ctx, shard, s.Replica, s.Node, from)
	case owner.Remove:
		err = h.nh.SyncRequestDeleteReplica(ctx, shard, s.Replica, from)
	default:
		panic(fmt.Sprintf("raft: step of kind %d", s.Kind))
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, dragonboat.ErrRejected), errors.Is(err, dragonboat.ErrShardNotReady), errors.Is(err, dragonboat.ErrShardNotFound), errors.Is(err, dragonboat.ErrSystemBusy):
		return fmt.Errorf("change members of shard %d: %w: %w", shard, ErrNotAppended, err)
	default:
		return fmt.Errorf("change members of shard %d: %w: %w", shard, ErrOutcomeUnknown, err)
	}
}

// enter admits a slow call, which Close waits for.
func (h *Host) enter() bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.closed {
		return false
	}
	h.long.Add(1)
	return true
}

// size returns what is known about the group's size, or a dummy if there is no replica here.
func (h *Host) size(shard uint64) *size {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s := h.replicas[shard]; s != nil {
		return &s.size
	}
	return &size{}
}

// size records the term in which a group was seen to have fewer than manyVoters, provided that no
// step was made since.
type size struct {
	mu   sync.Mutex // guards the fields below
	term uint64
	made uint64 // steps
}

func (z *size) small(term uint64) bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.term == term
}

func (z *size) steps() uint64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.made
}

func (z *size) step() {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.term = 0
	z.made++
}

// read notes that the group was small after the given number of steps.
func (z *size) read(term, steps uint64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.made == steps {
		z.term = term
	}
}

// Voters are the group's voters and their nodes, as far as its log was applied here.
func (h *Host) Voters(shard uint64) map[uint64]string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.closed || h.replicas[shard] == nil {
		return nil
	}
	return h.infoLocked(shard).voters
}

// Alone reports whether the replica here is the group's only voter, according to the log as applied
// here.
func (h *Host) Alone(shard uint64) bool {
	h.mu.RLock()
	s := h.replicas[shard]
	h.mu.RUnlock()
	voters := h.Voters(shard)
	return s != nil && len(voters) == 1 && voters[s.replica] != ""
}

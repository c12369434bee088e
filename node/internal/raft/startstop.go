package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	sm "github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Start starts the replica. members are the group's initial members by replica ID, from the
// bootstrap plan. A replica that joins a group (see FirstJoined) needs no members and waits until
// the group adds it. known means that the replica ran here before, so its log must exist.
//
// Start returns ErrBusy if the shard still runs here or the same replica is not unloaded yet, and
// ErrErased after Erase. After Stop, call AwaitShardClosed first.
func (h *Host) Start(shard, replica uint64, members map[uint64]string, known bool) (err error) {
	h.starting.Lock()
	defer h.starting.Unlock()
	if !h.enter() {
		return ErrClosed
	}
	defer h.long.Done()
	if err := h.markIfErased(Replica{shard, replica}); err != nil {
		return fmt.Errorf("start shard %d: %w", shard, err)
	}
	defer h.files.entered(Replica{shard, replica})()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("start shard %d: %v", shard, p)
		}
	}()
	if err := errors.Join(h.c.Log.CheckLast(shard, replica), h.checkState(shard, replica), h.setAnchor(shard, replica)); err != nil {
		return fmt.Errorf("start shard %d: %w", shard, err)
	}
	joined := Joined(replica)
	if h.nh.HasNodeInfo(shard, replica) {
		members = nil
	} else if known {
		return fmt.Errorf("shard %d replica %d: %w", shard, replica, ErrDataMissing)
	}
	if joined {
		members = nil
	}
	election := max(h.c.ElectionTimeout/h.tick, 10)
	// MaxInMemLogSize stays unset. A replica that exceeded it would refuse proposals for eleven election
	// timeouts of ticks, and a sleeping replica gets none. An owner proposes one entry at a time, and
	// Host.full limits a follower.
	rc := config.Config{
		ReplicaID:           replica,
		ShardID:             shard,
		CheckQuorum:         true,
		PreVote:             true,
		OrderedConfigChange: true,
		ElectionRTT:         uint64(election),
		HeartbeatRTT:        max(uint64(min(election/5, longestHeartbeat/h.tick)), 1),
		SnapshotEntries:     cmp.Or(h.c.SnapshotEntries, snapshotEntries),
		CompactionOverhead:  cmp.Or(h.c.KeptEntries, keepAll),
		IsNonVoting:         joined, // even after a promotion, which its log records
	}
	var m *machine
	create := func(shard, replica uint64) sm.IOnDiskStateMachine {
		m = newMachine(h.c.Machine(shard, replica), Replica{shard, replica}, h.c.Log, &h.applies)
		return m
	}
	if err := h.files.recreateDir(h.snapshots); err != nil {
		return fmt.Errorf("start shard %d: %w", shard, err)
	}
	defer sizeQueues()()
	if err := h.nh.StartOnDiskReplica(members, joined, create, rc); err != nil {
		switch {
		case errors.Is(err, dragonboat.ErrShardAlreadyExist):
			err = ErrBusy
		case errors.Is(err, dragonboat.ErrReplicaRemoved):
			err = ErrErased
		}
		return fmt.Errorf("start shard %d: %w", shard, err)
	}
	h.files.started.Store(m.id, nil)
	h.senders.Store(shard, &sender{id: m.id, choice: sourceChoice{election: h.c.Election}})
	h.sleepers.set(shard, true)
	syncx.Wake(h.woken)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replicas[shard] = &started{replica: replica, machine: m, session: h.nh.GetNoOPSession(shard), reads: sharedReads{slots: make(chan struct{}, maxSharedReads)}}
	return nil
}

// Stop stops the shard's replica here; its data stays. It does not wait until the replica is
// unloaded.
func (h *Host) Stop(shard uint64) error {
	h.starting.Lock()
	defer h.starting.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	s, ok := h.replicas[shard]
	if !ok || h.closed {
		return nil
	}
	delete(h.replicas, shard)
	h.stopped[s.machine.id] = s.machine
	h.senders.Delete(shard)
	h.sleepers.set(shard, false)
	err := h.nh.StopReplica(shard, s.replica)
	if errors.Is(err, dragonboat.ErrShardNotFound) {
		// A replica stops by itself once it has applied its own removal.
		return nil
	}
	if err != nil {
		return fmt.Errorf("stop shard %d: %w", shard, err)
	}
	return nil
}

// AwaitShardClosed waits until all stopped replicas of the shard are closed. Dragonboat panics if a
// worker finds a new replica in a shard of which it still holds another.
func (h *Host) AwaitShardClosed(ctx context.Context, shard uint64) error {
	h.mu.RLock()
	stopped := slices.Collect(maps.Keys(h.stopped))
	h.mu.RUnlock()
	for _, id := range stopped {
		if id.Shard != shard {
			continue
		}
		if err := h.awaitClosed(ctx, id); err != nil {
			return fmt.Errorf("wait until replica %d of shard %d is closed: %w", id.ID, shard, err)
		}
	}
	return nil
}

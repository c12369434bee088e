package raftlog

import (
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
	sm "github.com/lni/dragonboat/v4/statemachine"
)

// SaveRaftState saves the entries, states and snapshots of any number of replicas in one write.
// Everything except commit indexes is durable when it returns. After a failure it blocks until
// Release, and empties the updates.
func (l *Log) SaveRaftState(updates []pb.Update, workerID uint64) error {
	by := worker(workerID)
	switch { // yield first, because a sync occupies its processor
	case slices.ContainsFunc(updates, replicates):
		runtime.Gosched() // let the senders run, or the followers' syncs would start late
	case slices.ContainsFunc(updates, hasEntries) && l.syncs.arrivedLast(^by):
		runtime.Gosched() // let other workers receive their entries and share the sync
	}
	err := l.save(updates, by, func(w *writeBatch, u *pb.Update, h *logState) error {
		return errors.Join(w.snapshot(u, h, true), w.entries(u, h), w.state(u, h))
	})
	if err != nil {
		l.failAndBlock(err)
		// Dragonboat goes on with this slice. It would look for the record of a snapshot that was not
		// saved, and end the process.
		for i, u := range updates {
			updates[i] = pb.Update{ShardID: u.ShardID, ReplicaID: u.ReplicaID}
		}
	}
	return nil
}

func hasEntries(u pb.Update) bool { return len(u.EntriesToSave) > 0 }

// replicates reports whether u saves a leader's entries that dragonboat has just queued for
// followers.
func replicates(u pb.Update) bool {
	return hasEntries(u) && slices.ContainsFunc(u.Messages, func(m pb.Message) bool { return m.Type == pb.Replicate })
}

// SaveSnapshots durably saves the records of snapshots that are newer than the stored ones. After a
// failure it returns sm.ErrSnapshotStopped, and dragonboat continues as if there had been no
// snapshot.
func (l *Log) SaveSnapshots(updates []pb.Update) error {
	if err := l.save(updates, 0, func(w *writeBatch, u *pb.Update, h *logState) error { return w.snapshot(u, h, false) }); err != nil {
		l.Fail(err)
		return sm.ErrSnapshotStopped
	}
	return nil
}

// save calls change for each update and commits the result. by is the calling step worker, or the
// empty set for other callers.
func (l *Log) save(updates []pb.Update, by workerSet, change func(*writeBatch, *pb.Update, *logState) error) error {
	err := l.err()
	if err == nil {
		w := writeBatch{l: l, by: by}
		for i := 0; i < len(updates) && err == nil; i++ {
			u := &updates[i]
			err = w.change(raftio.NodeInfo{ShardID: u.ShardID, ReplicaID: u.ReplicaID}, func(h *logState) error { return change(&w, u, h) })
		}
		err = w.commit(err, true)
	}
	return err
}

// A writeBatch is one batch for several replicas, which stay locked until it is committed.
type writeBatch struct {
	l       *Log
	by      workerSet     // the calling step worker; 0 if none
	batch   *pebble.Batch // nil while there is nothing to write
	p       prefix        // of the replica that is being changed
	changes []stagedState
}

// A stagedState is the next state of a locked replica. It is published only if the batch commits.
type stagedState struct {
	r  *replica
	to *logState
}

// change locks a replica and calls f, which updates a copy of the replica's logState and adds
// the changes to the batch.
func (w *writeBatch) change(id raftio.NodeInfo, f func(h *logState) error) error {
	r, err := w.l.replica(id)
	if err != nil {
		return err
	}
	if w.by != 0 {
		r.worker.Store(uint64(w.by))
	}
	r.write <- struct{}{}
	next := *r.current.Load()
	w.changes = append(w.changes, stagedState{r, &next})
	w.p = prefixOf(id)
	return f(&next)
}

// commit finishes the write. If err, the error from building it, is not nil, nothing is written.
func (w *writeBatch) commit(err error, sync bool) error {
	defer func() {
		for _, c := range w.changes {
			if err == nil {
				c.r.current.Store(c.to)
			}
			<-c.r.write
		}
	}()
	if err != nil || w.batch == nil {
		w.l.syncs.pass(w.by)
		return err
	}
	if sync {
		err = w.synced()
	} else {
		err = w.unsynced()
	}
	if err != nil { // the batch may be in use still
		err = fmt.Errorf("write raft log: %w", err)
		return err
	}
	err = w.batch.Close()
	return err
}

// synced commits the batch durably, maybe by the sync of another worker.
func (w *writeBatch) synced() error {
	l := w.l
	defer l.syncs.leave(w.by)
	if !l.syncs.arrive(w.by) {
		return l.synced(w.by, func() error { return w.batch.Commit(pebble.Sync) })
	}
	if err := w.unsynced(); err != nil {
		return err
	}
	mark := l.Mark()
	l.syncs.await(w.by, func() bool { return l.syncedAfter(mark) })
	return l.syncAfter(w.by, mark)
}

func (w *writeBatch) unsynced() error {
	return w.l.c.Guard.Do(func() error { return w.batch.Commit(pebble.NoSync) })
}

// ensureBatch returns the batch, creating it if necessary.
func (w *writeBatch) ensureBatch() *pebble.Batch {
	if w.batch == nil {
		w.batch = w.l.c.DB.NewBatch()
	}
	return w.batch
}

// snapshot adds the record of a newer snapshot. One that was installed replaces the log.
func (w *writeBatch) snapshot(u *pb.Update, h *logState, installed bool) error {
	if pb.IsEmptySnapshot(u.Snapshot) || u.Snapshot.Index <= h.snapshotIndex {
		return nil
	}
	h.snapshot, h.snapshotIndex = pb.MustMarshal(&u.Snapshot), u.Snapshot.Index
	err := w.ensureBatch().Set(w.p.record(kindSnapshot), h.snapshot, nil)
	if !installed {
		return err
	}
	if h.first < h.next {
		err = errors.Join(err, w.batch.DeleteRange(w.p.entry(h.first), w.p.entry(h.next), nil))
	}
	h.first, h.next, h.removal, h.removed = h.snapshotIndex+1, h.snapshotIndex+1, 0, 0
	return err
}

// entries adds entries. They replace the log from their first index on, which was of an older term.
func (w *writeBatch) entries(u *pb.Update, h *logState) error {
	es := u.EntriesToSave
	if len(es) == 0 {
		return nil
	}
	first, next := es[0].Index, es[len(es)-1].Index+1
	if first <= h.removal {
		h.removal, h.removed = 0, 0
	}
	var bytes, last uint64 // of those that the state machine is given
	for i := range es {
		if changesMembers(es[i]) {
			h.noteRemoval(&es[i], u.ReplicaID)
		} else if n := len(es[i].Cmd); n > 0 {
			bytes, last = bytes+uint64(n), es[i].Index
		}
		op := w.ensureBatch().SetDeferred(entryLen, es[i].Size())
		w.p.putEntry(op.Key, es[i].Index)
		if _, err := es[i].MarshalTo(op.Value); err != nil {
			return fmt.Errorf("encode entry %d: %w", es[i].Index, err)
		}
		if err := op.Finish(); err != nil {
			return err
		}
	}
	var err error
	if next < h.next {
		err = w.batch.DeleteRange(w.p.entry(next), w.p.entry(h.next), nil)
	}
	w.changes[len(w.changes)-1].r.unapplied.saved(first, last, bytes)
	if h.first == h.next || first < h.first {
		h.first = first
	}
	h.next = next
	return err
}

// state adds the state if it must not be lost, or if the replica is written to anyway.
func (w *writeBatch) state(u *pb.Update, h *logState) error {
	if !pb.IsEmptyState(u.State) {
		h.state = u.State
	}
	for i := range u.CommittedEntries {
		switch e := &u.CommittedEntries[i]; {
		case removedReplica(e) == u.ReplicaID:
			// If the others forget the removal in a crash, they need this replica's vote again.
			h.state.Commit = e.Index - 1
		case changesMembers(*e): // a change that follows the removal means that it was rejected
			h.state.Commit = max(h.state.Commit, e.Index)
		}
	}
	promised := h.state.Term != h.saved.Term || h.state.Vote != h.saved.Vote || slices.ContainsFunc(u.CommittedEntries, changesMembers) ||
		h.committed() < h.removal && h.removal <= h.state.Commit // the next heartbeat reports it
	if !promised && len(u.EntriesToSave) == 0 && pb.IsEmptySnapshot(u.Snapshot) {
		return nil
	}
	return w.saveState(h)
}

// changesMembers reports whether e is a membership change. A replica uses the previous members
// until it knows that the change is committed. If it forgot that in a crash, it could wait for the
// vote of a replica that has been removed and deleted.
func changesMembers(e pb.Entry) bool { return e.Type == pb.ConfigChangeEntry }

// removedReplica is the replica that e removes from the group, 0 if none.
func removedReplica(e *pb.Entry) uint64 {
	var c pb.ConfigChange
	if !changesMembers(*e) || c.Unmarshal(e.Cmd) != nil || c.Type != pb.RemoveNode {
		return 0
	}
	return c.ReplicaID
}

// saveState adds the state unless it is on disk.
func (w *writeBatch) saveState(h *logState) error {
	if pb.IsStateEqual(h.state, h.saved) {
		return nil
	}
	h.saved = h.state
	return w.ensureBatch().Set(w.p.record(kindState), pb.MustMarshal(&h.state), nil)
}

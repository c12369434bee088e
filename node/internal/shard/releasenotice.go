package shard

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// announceRelease tells the replica to that the ownership has ended, which makes that replica campaign. It
// waits for the leadership to move, and reports whether any replica may have accepted.
//
// A candidate must sync before it asks for votes, so a successor with a hung disk deposes nobody. A
// node that is leaving then tries the other replicas.
func (o *Ownership) announceRelease(ctx context.Context, to uint64) (accepted bool) {
	rep, election := o.replica, o.rt.Timing().Election
	patience := o.rt.Allow(election / 4)
	at := o.raft.Position(o.local.ID, rep.ID)
	for _, id := range o.successors(to) {
		if !rep.leadsAt(at) {
			break
		}
		rep.suppression.suppressUntil(rep.now() + 2*patience + 2*election)
		if id != to {
			reply, follows := o.askFollowerWithin(ctx, id, 0, patience)
			if !follows || reply.GetBusy() {
				continue
			}
		}
		step, cancel := base.WithStepTimeout(ctx, patience)
		if o.sendReleaseNotice(step, id, at) {
			accepted = true
			rep.awaitCampaign(step, at)
		}
		cancel()
		if !o.NodeIsLeaving() {
			break
		}
	}
	if accepted { // A slow candidate would lose its election if the log grew now.
		ctx, cancel := context.WithTimeout(ctx, election*3/4)
		defer cancel()
		rep.awaitCampaign(ctx, at)
	}
	return accepted
}

// leadsAt reports whether the replica still leads with the same log. An entry that was already queued
// when the ownership ended may yet be appended, and the successor then does not campaign.
func (rep *Replica) leadsAt(at owner.Position) bool {
	now := rep.raft.Position(rep.local.ID, rep.ID)
	return now.Leader == rep.ID && now.Term == at.Term && now.Last == at.Last
}

// awaitCampaign waits until the leadership moves, the log grows or ctx ends.
func (rep *Replica) awaitCampaign(ctx context.Context, at owner.Position) {
	for rep.leadsAt(at) && ctx.Err() == nil {
		rep.awaitLeadershipLoss(ctx, base.FirstPause)
	}
}

// sendReleaseNotice sends the notice together with those of concurrent handovers to the same node. It
// reports whether the replica may have accepted.
func (o *Ownership) sendReleaseNotice(ctx context.Context, to uint64, at owner.Position) bool {
	shard, node := uint32(o.local.ID), o.nodeOf(to)
	batch := o.lockstep.notices.add(node, &wire.ReleaseNotice{Shard: shard, Replica: to, Token: uint64(o.token), Term: at.Term, LastIndex: at.Last})
	o.lockstep.ended.arrive(ctx, o, maxStragglerWait)
	if o.lockstep.notices.take(node, batch) {
		err := o.peers.Call(ctx, node, wire.MethodSucceed, &wire.SucceedRequest{Header: o.peers.Header(), Notices: batch.notices}, &batch.reply)
		deadline, _ := ctx.Deadline()
		batch.timedOut = err != nil && time.Until(deadline) <= 0
		close(batch.done)
	}
	select {
	case <-batch.done:
		return batch.timedOut || slices.Contains(batch.reply.GetAccepted(), shard)
	case <-ctx.Done():
		return true
	}
}

// releaseNoticeBatches collects the unsent notices for each node.
type releaseNoticeBatches struct {
	mu     sync.Mutex // guards unsent and the notices in it
	unsent map[string]*releaseNoticeBatch
}

// A releaseNoticeBatch is one request and its outcome.
type releaseNoticeBatch struct {
	notices  []*wire.ReleaseNotice
	done     chan struct{} // closed when the fields below are set
	reply    wire.SucceedReply
	timedOut bool
}

func (b *releaseNoticeBatches) add(node string, n *wire.ReleaseNotice) *releaseNoticeBatch {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unsent == nil {
		b.unsent = map[string]*releaseNoticeBatch{}
	}
	batch := b.unsent[node]
	if batch == nil {
		batch = &releaseNoticeBatch{done: make(chan struct{})}
		b.unsent[node] = batch
	}
	batch.notices = append(batch.notices, n)
	return batch
}

// take reports whether the caller is the first to take the batch, and must therefore send it.
func (b *releaseNoticeBatches) take(node string, batch *releaseNoticeBatch) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unsent[node] != batch {
		return false
	}
	delete(b.unsent, node)
	return true
}

package shard

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/shard/query"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Query puts the answer to a read or long poll into reply, and reports whether it may be served.
// The lease is checked after the read: while it is valid, no other owner can have changed anything.
func (o *Ownership) Query(ctx context.Context, q *wire.OwnerRequest, reply *wire.OwnerReply) bool {
	return o.awaitRevision(ctx, q) && o.handleQuery(ctx, q, reply) && o.Good() && o.stateIsCurrent()
}

// askDuties lets each controller add to the reply.
func (o *Ownership) askDuties(ctx context.Context, q *wire.OwnerRequest, reply *wire.OwnerReply) {
	for _, d := range o.controllers {
		d.Answer(ctx, q, reply)
	}
}

// stateIsCurrent reports whether the local state that was just read still belongs to this
// ownership. A failing state machine discards its in-memory state shortly before the ownership
// ends, and a reply based on that state would make holders believe that their holds are lost.
func (o *Ownership) stateIsCurrent() bool { return o.Machine().LastClaim().Token == o.token }

// awaitRevision waits until the local state has reached the revision that the caller has seen,
// which another replica may have applied slightly earlier. It reports whether q can now be
// answered.
func (o *Ownership) awaitRevision(ctx context.Context, q *wire.OwnerRequest) bool {
	for pause := time.Millisecond; o.Machine().Revision() < fsm.Revision(q.GetSeen()); pause = syncx.Backoff(pause, 0, base.MaxPause) {
		if hasUserRevision(q) && o.replica.readIndex(ctx, o.raft.ReadShared) == nil {
			return true // Everything that is committed has been applied.
		}
		if !syncx.Sleep(ctx, pause) || !o.Good() {
			return false
		}
	}
	return true
}

// hasUserRevision reports whether the revision that q claims to have seen may come from the user,
// and so may not exist yet.
func hasUserRevision(q *wire.OwnerRequest) bool {
	return q.GetIdentify() != nil || q.GetListRecords().GetAt() != 0
}

// handleQuery fills in the reply to a request that is not a write. It returns false if there is no
// answer.
func (o *Ownership) handleQuery(ctx context.Context, q *wire.OwnerRequest, reply *wire.OwnerReply) bool {
	switch ask := q.GetAsk().(type) {
	case *wire.OwnerRequest_Await:
		res := o.Waiters.Await(ctx, ask.Await)
		reply.Answer = &wire.OwnerReply_Result{Result: res}
		if res.GetStatus() == fsmpb.Result_QUEUED {
			reply.Behind = o.Waiters.BlockerOfWaiter(ask.Await)
		}
		return res != nil
	case *wire.OwnerRequest_Read:
		res := o.read(ctx, ask.Read)
		reply.Answer = &wire.OwnerReply_Read{Read: res}
		return o.answered(res != nil)
	case *wire.OwnerRequest_Identify:
		id := &wire.Identity{Node: o.rt.ID.Node, Token: uint64(o.token), Revision: uint64(o.Machine().Revision())}
		id.Lagging, id.Recent = o.Lagging(), o.Recent()
		id.Unattended = o.local.workers.Unattended(o)
		id.OwnCalls = o.local.workers.OwnCalls()
		id.Format = o.replica.format.Load()
		id.RecoveryBase = o.local.Layout().GetRecovery().GetBase()
		reply.Answer = &wire.OwnerReply_Identity{Identity: id}
		o.askDuties(ctx, q, reply)
		return true
	case *wire.OwnerRequest_Belongs:
		member, ok := o.isMember(ctx, ask.Belongs.GetReplica())
		reply.Answer = &wire.OwnerReply_Belonging{Belonging: &wire.Belonging{Member: member}}
		return ok
	case *wire.OwnerRequest_Preview:
		o.askDuties(ctx, q, reply)
		return reply.GetMoves() != nil
	case *wire.OwnerRequest_Observe:
		leader := o.Waiters.Leader(ctx, ask.Observe)
		reply.Answer = &wire.OwnerReply_Leader{Leader: leader}
		return leader != nil
	case *wire.OwnerRequest_Listen:
		notices := o.Waiters.Listen(ctx, ask.Listen)
		reply.Answer = &wire.OwnerReply_Notices{Notices: notices}
		return notices != nil
	case *wire.OwnerRequest_ListLocks:
		reply.Answer = &wire.OwnerReply_Locks{Locks: o.Waiters.Locks(ask.ListLocks)}
		return true
	case *wire.OwnerRequest_ListJobs:
		res := query.Jobs(o.Machine(), ask.ListJobs)
		reply.Answer = &wire.OwnerReply_Jobs{Jobs: res}
		return o.answered(res != nil)
	case *wire.OwnerRequest_ListRecords:
		page := query.Records(o.Machine(), ask.ListRecords)
		reply.Answer = &wire.OwnerReply_Records{Records: page}
		return o.answered(page != nil)
	case *wire.OwnerRequest_Former:
		page := query.History(o.Machine(), ask.Former)
		reply.Answer = &wire.OwnerReply_Changes{Changes: page}
		return o.answered(page != nil)
	}
	return false
}

// read returns a record, and tells an update whether it must yield to another node.
func (o *Ownership) read(ctx context.Context, q *wire.Read) *wire.ReadResult {
	if q.GetYields() {
		o.Waiters.Turns.Await(ctx, string(q.GetKey()), q.GetUpdater())
	}
	res := query.Record(o.Machine(), q)
	if res != nil && q.GetUpdater() != "" {
		res.MustYield = o.Waiters.Turns.Delay(string(q.GetKey()), q.GetUpdater()) > 0
	}
	return res
}

// isMember reports whether a replica is or will be a member of the Raft group. If ok is false, the
// answer is unknown.
//
// Before it answers no, it commits one more entry. A majority of the remaining replicas then has
// that entry, and has learned with it that everything earlier is committed, including the removal.
// If only this node knew of the removal and were lost, the others would keep counting the vote of a
// deleted replica and might lose quorum.
func (o *Ownership) isMember(ctx context.Context, replica uint64) (member, ok bool) {
	local, term := o.local, o.term.Load()
	m, err := o.raft.Members(ctx, local.ID, o.rt.Timing().Election)
	if err != nil || m.Has(replica) || local.Wanted(replica) {
		return true, err == nil
	}
	_, err = o.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
	// Another leader may have sent the entry before it knew that the removal was committed.
	return false, err == nil && owner.Leads(o.replica.View(), term)
}

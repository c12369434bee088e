package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// errNoSession means that the operation's session has ended and no earlier attempt was applied.
var errNoSession = errors.New("session has ended")

// errEnded means that the operation's session has ended and an earlier attempt may have been
// applied.
var errEnded = fmt.Errorf("%w: the session ended before its outcome was known", ErrUnknown)

// awaitTime limits how long an owner holds a long poll, so that the caller regularly learns that
// the node is still the owner.
const awaitTime = 5 * time.Second

// ask sends q to the shard's owner, local or remote, and retries until an attempt has the outcome
// DONE or ctx ends. The boolean result reports whether an earlier attempt may have been executed. A
// non-nil error wraps either the cause of ctx or ErrNoSpace. No other goroutine may use q during
// the call.
func (g *group) ask(ctx context.Context, what string, q *wire.OwnerRequest) (reply *wire.OwnerReply, maybe bool, err error) {
	return g.askWithin(ctx, g.n.attemptTime(), what, q, false)
}

// askWithin sends q to the shard's owner and retries, starting with the given timeout for each
// attempt. The last argument says whether q may already have been executed.
func (g *group) askWithin(ctx context.Context, limit time.Duration, what string, q *wire.OwnerRequest, tried bool) (reply *wire.OwnerReply, maybe bool, err error) {
	maybe = tried
	// An attempt would fail at once, and the peer would wrongly be considered unresponsive.
	if ctx.Err() != nil {
		return nil, maybe, g.gaveUp(ctx, what, maybe)
	}
	q.Shard = uint32(g.id)
	if q.GetOp() == nil {
		q.Seen = max(q.GetSeen(), g.seen.Load())
	}
	if patient(q) {
		limit = 2 * awaitTime
		g.waiting.Add(1)
		defer g.waiting.Add(-1)
	}
	if givesBack(q.GetOp()) {
		g.giving.Add(1)
		defer g.giving.Add(-1)
	}
	asked := time.Now()
	late := 0                 // number of attempts that timed out
	pause := time.Duration(0) // The first hint is followed at once.
	for attempt := g.firstAttempt; ; attempt = g.attempt {
		node, relay := g.target()
		q.Relay = relay
		began := time.Now()
		reply = attempt(ctx, limit, node, q)
		switch reply.GetOutcome() {
		case wire.Outcome_DONE:
			g.served(node, relay, reply.GetHint())
			return reply, maybe, nil
		case wire.Outcome_NO_SPACE:
			g.served(node, relay, reply.GetHint())
			if maybe {
				return nil, maybe, fmt.Errorf("%s: %w: %w", what, ErrUnknown, ErrNoSpace)
			}
			return nil, maybe, fmt.Errorf("%s: %w", what, ErrNoSpace)
		case wire.Outcome_UNKNOWN:
			maybe = true
		}
		if time.Since(began) >= limit {
			// The request needs more time than an attempt gets, for example for much data on a slow
			// network.
			if late++; late > 1 || searches(q) {
				limit = g.n.longer(limit)
			}
		}
		if !unblamed(ctx, q) {
			g.missed(node, reply.GetHint() != "")
		}
		if hint := reply.GetHint(); hint != "" && hint != node {
			pause = min(pause, lastPause)
			g.setHint(hint)
			// Reset only if the hint took effect. A local replica may disagree with the hint, and
			// the same node would then be tried again.
			if g.likely() == hint {
				g.misses.Store(0)
			}
		} else {
			pause = max(pause, firstPause)
		}
		g.n.stats.retries.Add(1)
		if !sleep(ctx, pause) {
			return nil, maybe, g.gaveUp(ctx, what, maybe)
		}
		pause = min(max(2*pause, firstPause), g.longest(q, time.Since(asked)))
	}
}

// longest returns the maximum backoff between two attempts. The backoff grows when very many long
// polls are pending on this node, which would otherwise flood the replicas that are electing an
// owner. It also grows when a request has been failing for longer than an ordinary failover takes.
func (g *group) longest(q *wire.OwnerRequest, since time.Duration) time.Duration {
	switch {
	case givesBack(q.GetOp()):
		// Retry releases quickly while there are few. They should arrive before a new owner expires
		// their sessions, which would treat the grants as those of a dead holder.
		return lastPause + min(time.Duration(g.giving.Load())*time.Millisecond, max(since-5*time.Second, 0)/20, 20*lastPause)
	case !patient(q):
		return lastPause + min(max(since-5*time.Second, 0)/20, 20*lastPause)
	}
	return g.crowded()
}

// crowded returns the maximum backoff for callers on this node that are waiting for an owner. It
// grows with their number.
func (g *group) crowded() time.Duration {
	return lastPause + min(time.Duration(g.waiting.Load())*time.Millisecond, 20*lastPause)
}

// givesBack reports whether op releases something that this node holds, or records the work done
// under it.
func givesBack(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Unlock, *fsmpb.Op_CancelLock, *fsmpb.Op_EndSessions, *fsmpb.Op_JobDone:
		return true
	}
	return false
}

// unblamed reports whether a request went unanswered because the caller cancelled or its long poll
// timed out. Neither counts as a failure of the peer.
func unblamed(ctx context.Context, q *wire.OwnerRequest) bool {
	return ctx.Err() != nil && (patient(q) || errors.Is(ctx.Err(), context.Canceled))
}

// searches reports whether answering q may require scanning much of the history or produce a large
// reply.
func searches(q *wire.OwnerRequest) bool { return q.GetFormer() != nil || q.GetListRecords() != nil }

// patient reports whether q is a long poll, which the owner may hold before it replies.
func patient(q *wire.OwnerRequest) bool {
	switch q.GetAsk().(type) {
	case *wire.OwnerRequest_Await, *wire.OwnerRequest_Observe, *wire.OwnerRequest_Listen:
		return true
	}
	return false
}

// attempt sends q to one node once, with the given timeout. A write on the owner's own node has no
// timeout and waits for as long as the ownership lasts, because a retry would only cost the write
// its place in a long queue.
func (g *group) attempt(ctx context.Context, limit time.Duration, node string, q *wire.OwnerRequest) *wire.OwnerReply {
	if node == g.n.ID() && q.GetOp() != nil {
		if o := g.serving(); o != nil {
			return o.commitOp(ctx, q.GetOp())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return g.askAt(ctx, node, q)
}

// askAt sends q to one node that may own the shard, possibly the local node.
func (g *group) askAt(ctx context.Context, node string, q *wire.OwnerRequest) *wire.OwnerReply {
	if node == g.n.ID() {
		return g.askHere(ctx, q)
	}
	q.Header = g.n.header()
	reply := &wire.OwnerReply{}
	switch err := g.n.ask(ctx, node, wire.MethodOwner, q, reply); {
	case err == nil:
		return reply
	case q.GetOp() == nil:
		return notOwner("")
	default:
		return unanswered(err)
	}
}

// unanswered returns the outcome of an operation whose request ended with err and without a reply.
func unanswered(err error) *wire.OwnerReply {
	if notDone(err) {
		return notOwner("")
	}
	return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN}
}

// askHere handles q if this node owns the shard. Otherwise it relays q to the likely owner, if q
// permits that.
func (g *group) askHere(ctx context.Context, q *wire.OwnerRequest) *wire.OwnerReply {
	o := g.serving()
	if o == nil {
		likely := g.likely()
		if q.GetRelay() && likely != g.n.ID() {
			q.Relay = false
			reply := g.askAt(ctx, likely, q)
			if reply.GetOutcome() == wire.Outcome_DONE {
				reply.Hint = likely
			}
			return reply
		}
		return notOwner(likely)
	}
	here := "" // the node that the caller may contact directly from now on
	if q.GetRelay() {
		here = g.n.ID()
	}
	if q.GetOp() != nil {
		reply := o.commitOp(ctx, q.GetOp())
		if reply.GetOutcome() == wire.Outcome_DONE {
			reply.Hint = here
		}
		return reply
	}
	reply := &wire.OwnerReply{Outcome: wire.Outcome_DONE, Hint: here}
	// Check the lease after the read. No other owner can have changed what was read while the lease
	// was valid.
	if !o.applied(ctx, q) || !o.answer(ctx, q, reply) || !o.good() || !o.sound() {
		return notOwner(g.likely())
	}
	return reply
}

// sound reports whether the local state that was just read still belongs to this ownership. A
// failing state machine discards its in-memory state shortly before the ownership ends, and a reply
// based on that state would make holders believe that their holds are lost.
func (o *ownership) sound() bool { return o.l.machine.Load().LastClaim().Token == o.token }

// applied waits until the local state has reached the revision that the caller has seen, which
// another replica may have applied slightly earlier. It reports whether q can now be answered.
func (o *ownership) applied(ctx context.Context, q *wire.OwnerRequest) bool {
	for pause := time.Millisecond; o.l.machine.Load().Revision() < Revision(q.GetSeen()); pause = min(2*pause, lastPause) {
		if guesses(q) && o.l.read(ctx) == nil {
			return true // Everything that is committed has been applied.
		}
		if !sleep(ctx, pause) || !o.good() {
			return false
		}
	}
	return true
}

// guesses reports whether the revision that q claims to have seen may come from the user, and so
// may not exist yet.
func guesses(q *wire.OwnerRequest) bool {
	return q.GetIdentify() != nil || q.GetListRecords().GetAt() != 0
}

func notOwner(hint string) *wire.OwnerReply {
	return &wire.OwnerReply{Outcome: wire.Outcome_NOT_OWNER, Hint: hint}
}

// commitOp commits an operation through an ownership that was just seen serving. The wait ends with
// the ownership, even if the commit loop is blocked on the disk.
func (o *ownership) commitOp(ctx context.Context, op *fsmpb.Op) *wire.OwnerReply {
	if o.noSpace(op) {
		return &wire.OwnerReply{Outcome: wire.Outcome_NO_SPACE}
	}
	res, err := o.enqueue(ctx, o.done, op)
	return o.replyTo(op, res, err)
}

// replyTo converts the outcome of a submitted operation into a reply.
func (o *ownership) replyTo(op *fsmpb.Op, res *fsmpb.Result, err error) *wire.OwnerReply {
	switch {
	case err == nil:
		return &wire.OwnerReply{Outcome: wire.Outcome_DONE, Answer: &wire.OwnerReply_Result{Result: res}, Behind: o.behind(op, res)}
	case errors.Is(err, errMaybe):
		return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN}
	default:
		return notOwner(o.l.g.likely())
	}
}

// behind returns the holder that caused a Lock operation to be refused or queued. The result is for
// error messages only; no decision may depend on it.
func (o *ownership) behind(op *fsmpb.Op, res *fsmpb.Result) *wire.LockParty {
	k := op.GetLock()
	if k == nil || res.GetStatus() != fsmpb.Result_HELD && res.GetStatus() != fsmpb.Result_QUEUED {
		return nil
	}
	m := o.l.machine.Load()
	for _, name := range append([][]byte{k.GetName()}, k.GetNames()...) {
		if p := blocker(m.Holder(k.GetKind(), name)); p != nil {
			return p
		}
	}
	return nil
}

func blocker(c fsm.Claimant, ok bool) *wire.LockParty {
	if !ok {
		return nil
	}
	return &wire.LockParty{Node: c.Node, Token: uint64(c.Token)}
}

// answer fills in the reply to a request that is not a write. It returns false if there is no
// answer.
func (o *ownership) answer(ctx context.Context, q *wire.OwnerRequest, reply *wire.OwnerReply) bool {
	switch ask := q.GetAsk().(type) {
	case *wire.OwnerRequest_Await:
		res := o.await(ctx, ask.Await)
		reply.Answer = &wire.OwnerReply_Result{Result: res}
		if res.GetStatus() == fsmpb.Result_QUEUED {
			reply.Behind = blocker(o.l.machine.Load().Blocker(fsm.Token(ask.Await.GetSession()), ask.Await.GetSeq()))
		}
		return res != nil
	case *wire.OwnerRequest_Read:
		res := readOf(o.l.machine.Load(), ask.Read)
		reply.Answer = &wire.OwnerReply_Read{Read: res}
		return res != nil
	case *wire.OwnerRequest_Identify:
		id := &wire.Identity{Node: o.l.g.n.ID(), Token: uint64(o.token), Revision: uint64(o.l.machine.Load().Revision())}
		o.members.describe(id)
		reply.Answer = &wire.OwnerReply_Identity{Identity: id}
		return true
	case *wire.OwnerRequest_Belongs:
		member, ok := o.belongs(ctx, ask.Belongs.GetReplica())
		reply.Answer = &wire.OwnerReply_Belonging{Belonging: &wire.Belonging{Member: member}}
		return ok
	case *wire.OwnerRequest_Preview:
		moves := o.planner.preview(ctx)
		reply.Answer = &wire.OwnerReply_Moves{Moves: moves}
		return moves != nil
	case *wire.OwnerRequest_Observe:
		leader := o.leader(ctx, ask.Observe)
		reply.Answer = &wire.OwnerReply_Leader{Leader: leader}
		return leader != nil
	case *wire.OwnerRequest_Listen:
		notices := o.listen(ctx, ask.Listen)
		reply.Answer = &wire.OwnerReply_Notices{Notices: notices}
		return notices != nil
	case *wire.OwnerRequest_ListLocks:
		reply.Answer = &wire.OwnerReply_Locks{Locks: o.locks(ask.ListLocks)}
		return true
	case *wire.OwnerRequest_ListJobs:
		res := listJobs(o.l.machine.Load(), ask.ListJobs)
		reply.Answer = &wire.OwnerReply_Jobs{Jobs: res}
		return res != nil
	case *wire.OwnerRequest_ListRecords:
		page := listRecords(o.l.machine.Load(), ask.ListRecords)
		reply.Answer = &wire.OwnerReply_Records{Records: page}
		return page != nil
	case *wire.OwnerRequest_Former:
		page := formerOf(o.l.machine.Load(), ask.Former)
		reply.Answer = &wire.OwnerReply_Changes{Changes: page}
		return page != nil
	}
	return false
}

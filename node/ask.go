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

// errNoSession: the operation's session has ended, and no attempt was applied before.
var errNoSession = errors.New("session has ended")

// errEnded: the operation's session has ended, and an attempt may have been applied before.
var errEnded = fmt.Errorf("%w: the session ended before its outcome was known", ErrUnknown)

// awaitTime bounds how long an owner lets a question wait, so that the asker learns that the owner still is one.
const awaitTime = 5 * time.Second

// ask has the shard's owner answer q, wherever it is: it makes attempts until one is DONE or ctx ends. maybe says that an attempt before
// may have been executed, err is nil, the end of ctx, or ErrNoSpace. q must not be used by others meanwhile.
func (g *group) ask(ctx context.Context, what string, q *wire.OwnerRequest) (reply *wire.OwnerReply, maybe bool, err error) {
	return g.askWithin(ctx, g.n.attemptTime(), what, q, false)
}

// askWithin is ask whose attempts get the time limit at first. tried says that q may have been executed already.
func (g *group) askWithin(ctx context.Context, limit time.Duration, what string, q *wire.OwnerRequest, tried bool) (reply *wire.OwnerReply, maybe bool, err error) {
	maybe = tried
	if ctx.Err() != nil { // an attempt would come to nothing, and whoever is asked would be taken for silent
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
	late := 0                 // attempts that took all their time
	pause := time.Duration(0) // the first hint is followed at once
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
			if late++; late > 1 || searches(q) { // it takes longer than an attempt gets, as with much data on a slow network
				limit = g.n.longer(limit)
			}
		}
		if !unblamed(ctx, q) {
			g.missed(node, reply.GetHint() != "")
		}
		if hint := reply.GetHint(); hint != "" && hint != node {
			pause = min(pause, lastPause)
			g.setHint(hint)
			if g.likely() == hint { // a replica here may have another opinion, and would have the same node asked again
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

// longest is the longest pause between two attempts: longer if very many wait here for what takes its time, who would else storm those that elect an owner, and
// for what has gone on for so long that no ordinary failover explains it.
func (g *group) longest(q *wire.OwnerRequest, since time.Duration) time.Duration {
	switch {
	case givesBack(q.GetOp()): // if they are few, before a new owner ends their sessions, which would make it what a dead holder left
		return lastPause + min(time.Duration(g.giving.Load())*time.Millisecond, max(since-5*time.Second, 0)/20, 20*lastPause)
	case !patient(q):
		return lastPause + min(max(since-5*time.Second, 0)/20, 20*lastPause)
	}
	return g.crowded()
}

// crowded is the longest pause for those who wait for an owner here: longer if they are very many.
func (g *group) crowded() time.Duration {
	return lastPause + min(time.Duration(g.waiting.Load())*time.Millisecond, 20*lastPause)
}

// givesBack says whether op ends what this node holds, or records what was done under it.
func givesBack(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Unlock, *fsmpb.Op_CancelLock, *fsmpb.Op_EndSessions, *fsmpb.Op_JobDone:
		return true
	}
	return false
}

// unblamed says that a question went without an answer because its asker has left, or has waited long enough for what takes its time.
func unblamed(ctx context.Context, q *wire.OwnerRequest) bool {
	return ctx.Err() != nil && (patient(q) || errors.Is(ctx.Err(), context.Canceled))
}

// searches says that the owner may have to look through much of the history for the answer, or that the answer is large.
func searches(q *wire.OwnerRequest) bool { return q.GetFormer() != nil || q.GetListRecords() != nil }

// patient says that the owner may take its time to answer.
func patient(q *wire.OwnerRequest) bool {
	switch q.GetAsk().(type) {
	case *wire.OwnerRequest_Await, *wire.OwnerRequest_Observe, *wire.OwnerRequest_Listen:
		return true
	}
	return false
}

// attempt asks one node once, which may take as long as limit. A write at its owner may take as long as that owns the shard: to ask again would only cost it its place in a long queue.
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

// askAt asks one node, maybe this one, that may own the shard.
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

// unanswered is the outcome of an operation whose request got no answer to it, and ended with err.
func unanswered(err error) *wire.OwnerReply {
	if notDone(err) {
		return notOwner("")
	}
	return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN}
}

// askHere answers if this node owns the shard, else passes the question on if it may.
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
	here := "" // whom the asker may ask directly from now on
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
	if !o.applied(ctx, q) || !o.answer(ctx, q, reply) || !o.good() || !o.sound() { // what was read before the lease lapsed was nobody else's to change
		return notOwner(g.likely())
	}
	return reply
}

// sound says that the state here, as it was read just now, is that of this ownership. A state machine that fails forgets all that it has in memory, a moment before the
// ownership ends: others would take what they hold for lost.
func (o *ownership) sound() bool { return o.l.machine.Load().LastClaim().Token == o.token }

// applied waits until the state here has come to the revision that q has seen, which another replica may have applied a moment sooner. It says whether it has.
func (o *ownership) applied(ctx context.Context, q *wire.OwnerRequest) bool {
	for pause := time.Millisecond; o.l.machine.Load().Revision() < Revision(q.GetSeen()); pause = min(2*pause, lastPause) {
		if guesses(q) && o.l.read(ctx) == nil {
			return true // all that is committed is applied
		}
		if !sleep(ctx, pause) || !o.good() {
			return false
		}
	}
	return true
}

// guesses says that the revision which q has seen may be the user's, and there may be none such yet.
func guesses(q *wire.OwnerRequest) bool {
	return q.GetIdentify() != nil || q.GetListRecords().GetAt() != 0
}

func notOwner(hint string) *wire.OwnerReply {
	return &wire.OwnerReply{Outcome: wire.Outcome_NOT_OWNER, Hint: hint}
}

// commitOp has an operation committed by an ownership that was just seen serving. The end of the ownership ends the wait, also where the commit loop hangs with the disk.
func (o *ownership) commitOp(ctx context.Context, op *fsmpb.Op) *wire.OwnerReply {
	if o.noSpace(op) {
		return &wire.OwnerReply{Outcome: wire.Outcome_NO_SPACE}
	}
	res, err := o.enqueue(ctx, o.done, op)
	return o.replyTo(op, res, err)
}

// replyTo tells what became of an operation that was offered.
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

// behind is whom a Lock operation was refused for, or waits for: something to say in an error, and nothing to decide by.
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

// answer puts the answer to a question into the reply. false: there is none.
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

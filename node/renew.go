package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxRenewals is the largest number of sessions that one message renews.
const maxRenewals = 4096

// renewTick is how often a node checks for sessions to renew.
const renewTick = 50 * time.Millisecond

// renewPatience is the minimum time that a node gets to answer a renewal before another node is
// asked as well.
const renewPatience = 150 * time.Millisecond

// renewer renews all sessions of a node, with one message per owner. When one session is due, the
// sessions with the same owner that are nearly due are renewed with it. Sessions that were opened
// at different times thus converge on one schedule.
type renewer struct {
	n *Node

	mu       sync.Mutex // guards the fields below
	sessions map[*session]struct{}
	next     time.Duration // no session is due before this time
}

func newRenewer(n *Node) *renewer {
	return &renewer{n: n, sessions: map[*session]struct{}{}, next: never}
}

func (r *renewer) add(s *session) {
	_, next := s.due(r.n.env.Clock.Now())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sessions[s] = struct{}{}
	r.next = min(r.next, next)
}

func (r *renewer) remove(s *session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.sessions, s)
}

// loop sends renewals as they become due, until ctx ends. An unanswered message delays no other.
func (r *renewer) loop(ctx context.Context) {
	t := env.NewBeat(r.n.env.Clock, renewTick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			t.Ticked()
		case <-ctx.Done():
			return
		}
		for to, due := range r.due(r.n.env.Clock.Now()) {
			for some := range slices.Chunk(due, maxRenewals) {
				// Stops when answered, after an election timeout, or when ctx ends.
				r.n.life.tasks.spawn(func() { r.send(ctx, to, some) })
			}
		}
	}
}

// askedNode is the node that a renewal is sent to, and whether that node may relay it.
type askedNode struct {
	node  string
	relay bool
	// Set when relaying. Each shard then gets its own message, because another shard's owner may
	// hang and delay the reply.
	of *group
}

// all returns all sessions, or nil if none is due.
func (r *renewer) all(now time.Duration) []*session {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now < r.next {
		return nil
	}
	r.next = never // The caller computes the real time. A session added meanwhile may lower it.
	all := make([]*session, 0, len(r.sessions))
	for s := range r.sessions {
		all = append(all, s)
	}
	return all
}

// due returns the sessions to renew now, grouped by target node.
func (r *renewer) due(now time.Duration) map[askedNode][]*session {
	all := r.all(now)
	if len(all) == 0 {
		return nil
	}
	targets := map[*group]askedNode{}
	by := map[askedNode][]*session{} // sessions that are due or nearly due
	must := map[askedNode]bool{}     // targets with at least one session that is due
	next := never
	silent := map[*group][]string{} // nodes whose replies are overdue but may still arrive
	for _, s := range all {
		if nodes := s.unanswered(now); len(nodes) > 0 {
			silent[s.g] = append(silent[s.g], nodes...)
		}
	}
	for _, s := range all {
		when, at := s.due(now)
		if when != renewLater {
			to, ok := targets[s.g]
			if !ok {
				if to.node, to.relay = s.g.besides(silent[s.g]); to.relay {
					to.of = s.g
				}
				targets[s.g] = to
			}
			by[to] = append(by[to], s)
			must[to] = must[to] || when == renewNow
		}
		if when != renewNow {
			next = min(next, at)
		}
	}
	for to, due := range by {
		if !must[to] {
			delete(by, to)
			continue
		}
		for _, s := range due {
			next = min(next, s.sending(now, to.node))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = min(r.next, max(next, now+1))
	return by
}

// send renews the sessions at the target node. Their new deadlines count from before the request
// was sent.
func (r *renewer) send(ctx context.Context, to askedNode, due []*session) {
	ctx, cancel := context.WithTimeout(ctx, r.n.c.ElectionTimeout)
	defer cancel()
	sent := r.n.env.Clock.Now()
	refs := make([]*wire.SessionRef, len(due))
	for i, s := range due {
		refs[i] = &wire.SessionRef{Shard: uint32(s.g.id), Session: uint64(s.id())}
	}
	c := &r.n.stats.sessions
	c.sent.Add(1)
	reply, err := r.n.renewAt(ctx, to.node, &wire.RenewRequest{Relay: to.relay, Sessions: refs})
	answers := reply.GetAnswers()
	if err != nil || len(answers) != len(due) {
		answers = slices.Repeat([]wire.RenewReply_Answer{wire.RenewReply_NOT_OWNER}, len(due))
	}
	// Owner hints by shard; "" if there is none.
	served, missed := map[*group]string{}, map[*group]string{}
	for i, s := range due {
		s.answered(to.node)
		hint := ""
		if i < len(reply.GetHints()) {
			hint = reply.GetHints()[i]
		}
		switch answers[i] {
		case wire.RenewReply_RENEWED:
			s.renewedAt(sent)
			served[s.g] = hint
			continue
		case wire.RenewReply_GONE:
			s.end(ErrLost)
			continue
		case wire.RenewReply_NOT_OWNER:
			missed[s.g] = hint
		}
		c.failed.Add(1)
	}
	for g, hint := range served {
		g.served(to.node, to.relay, hint)
	}
	for g, hint := range missed {
		g.missed(to.node, hint != "")
		g.setHint(hint)
	}
}

// renewAt asks a node, which may be this one, to renew sessions.
func (n *Node) renewAt(ctx context.Context, node string, q *wire.RenewRequest) (*wire.RenewReply, error) {
	if node == n.ID() {
		return n.renewHere(ctx, q), nil
	}
	q.Header = n.header()
	reply := &wire.RenewReply{}
	err := n.ask(ctx, node, wire.MethodRenew, q, reply)
	return reply, err
}

// renewHere renews the sessions of the shards that this node owns. It relays the others if the
// request allows that.
func (n *Node) renewHere(ctx context.Context, q *wire.RenewRequest) *wire.RenewReply {
	refs := q.GetSessions()
	reply := &wire.RenewReply{Answers: make([]wire.RenewReply_Answer, len(refs)), Hints: make([]string, len(refs))}
	byShard, elsewhere := map[uint32][]int{}, map[string][]int{}
	for i, ref := range refs {
		g := n.group(int(ref.GetShard()))
		switch {
		case g == nil:
			reply.Answers[i] = wire.RenewReply_NOT_OWNER
		case g.owned() == nil:
			likely := g.likely()
			reply.Answers[i], reply.Hints[i] = wire.RenewReply_NOT_OWNER, likely
			if q.GetRelay() && likely != n.ID() {
				elsewhere[likely] = append(elsewhere[likely], i)
			}
		default:
			reply.Hints[i] = n.ID()
			byShard[ref.GetShard()] = append(byShard[ref.GetShard()], i)
		}
	}
	var wg sync.WaitGroup
	for shard, at := range byShard {
		// Stops when its entry, if any, has been applied or abandoned.
		wg.Go(func() { n.renewOwned(ctx, n.group(int(shard)), refs, at, reply) })
	}
	for node, at := range elsewhere {
		// Stops when answered or when ctx ends.
		wg.Go(func() { n.renewRelayed(ctx, node, refs, at, reply) })
	}
	wg.Wait()
	return reply
}

// renewOwned renews the sessions at the given indexes of refs. All of them belong to the shard g.
func (n *Node) renewOwned(ctx context.Context, g *group, refs []*wire.SessionRef, at []int, reply *wire.RenewReply) {
	o := g.owned()
	if o == nil {
		for _, i := range at {
			reply.Answers[i] = wire.RenewReply_NOT_OWNER
		}
		return
	}
	ids := make([]fsm.Token, len(at))
	for k, i := range at {
		ids[k] = fsm.Token(refs[i].GetSession())
	}
	for k, a := range o.renewal.renew(ctx, ids) {
		reply.Answers[at[k]] = a
	}
}

// renewRelayed asks node to renew the sessions at the given indexes of refs. If that fails, their
// answers in reply stay unchanged.
func (n *Node) renewRelayed(ctx context.Context, node string, refs []*wire.SessionRef, at []int, reply *wire.RenewReply) {
	q := &wire.RenewRequest{Sessions: make([]*wire.SessionRef, len(at))}
	for k, i := range at {
		q.Sessions[k] = refs[i]
	}
	r, err := n.renewAt(ctx, node, q)
	if err != nil || len(r.GetAnswers()) != len(at) {
		return
	}
	for k, i := range at {
		reply.Answers[i] = r.GetAnswers()[k]
	}
}

package router

import (
	"context"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// Renew asks a node, which may be this one, to renew sessions.
func (s *Set) Renew(ctx context.Context, node string, q *wire.RenewRequest) (*wire.RenewReply, error) {
	if node == s.rt.ID.Node {
		return s.HandleRenew(ctx, q), nil
	}
	q.Header = s.peers.Header()
	reply := &wire.RenewReply{}
	err := s.peers.Call(ctx, node, wire.MethodRenew, q, reply)
	if err == nil {
		s.idle.renewed(node)
	}
	return reply, err
}

// HandleRenew renews sessions in the way that the request names. Of each shard's sessions, only the
// last one gets a hint.
func (s *Set) HandleRenew(ctx context.Context, q *wire.RenewRequest) *wire.RenewReply {
	refs := q.GetSessions()
	reply := &wire.RenewReply{Answers: make([]wire.RenewReply_Answer, len(refs)), Hints: make([]string, len(refs))}
	byShard := map[uint32][]int{}
	for i, ref := range refs {
		reply.Answers[i] = wire.RenewReply_NOT_OWNER
		byShard[ref.GetShard()] = append(byShard[ref.GetShard()], i)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex // guards reply.Logged
	for shard, indexes := range byShard {
		r := s.router(int(shard))
		if r == nil {
			continue
		}
		own := make([]*wire.SessionRef, len(indexes))
		for k, i := range indexes {
			own[k] = refs[i]
		}
		fill := func(answers []wire.RenewReply_Answer, hint string) {
			for k, a := range answers {
				reply.Answers[indexes[k]] = a
			}
			reply.Hints[indexes[len(indexes)-1]] = hint
		}
		switch q.GetKind() {
		case wire.RenewRequest_AT_VOTER:
			answers, voter := r.Local.Promise(own)
			leader := ""
			if voter != nil {
				reply.Voters = append(reply.Voters, voter)
				leader = r.Local.NodeOf(r.Local.Leader())
			}
			fill(answers, leader)
		case wire.RenewRequest_DELEGATED:
			wg.Go(func() { fill(s.renewForPeer(ctx, r, own), "") }) // Stops when the voters have answered.
		case wire.RenewRequest_AT_OWNER:
			// Stops when its entries are applied or abandoned, or its relayed call ends.
			wg.Go(func() {
				answers, logged, hint := s.renewShard(ctx, r, own, q.GetRelay())
				fill(answers, hint)
				mu.Lock()
				defer mu.Unlock()
				reply.Logged = append(reply.Logged, logged...)
			})
		}
	}
	wg.Wait()
	return reply
}

// renewShard renews sessions of the shard of r. It returns no answers if no owner was reached, and
// in any case the node that appears to own the shard.
func (s *Set) renewShard(ctx context.Context, r *Router, refs []*wire.SessionRef, relay bool) (answers []wire.RenewReply_Answer, logged []*wire.SessionRef, hint string) {
	if o := r.Local.Owned(); o != nil {
		answers, logged = o.Timers.Renew(ctx, refs)
		return answers, logged, s.rt.ID.Node
	}
	if !relay {
		return nil, nil, r.Likely()
	}
	hint = r.relay(ctx, func(node string) (served bool, hint string) {
		reply, err := s.Renew(ctx, node, &wire.RenewRequest{Sessions: refs})
		if err != nil || len(reply.GetAnswers()) != len(refs) || len(reply.GetHints()) != len(refs) {
			return false, ""
		}
		answers, logged = reply.GetAnswers(), reply.GetLogged()
		return slices.ContainsFunc(answers, func(a wire.RenewReply_Answer) bool { return a != wire.RenewReply_NOT_OWNER }), reply.GetHints()[len(refs)-1]
	})
	return answers, logged, hint
}

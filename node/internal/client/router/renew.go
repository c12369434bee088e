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

// HandleRenew renews the sessions of the shards that this node owns. It relays the others if the
// request allows that. Of each shard's sessions, only the last one gets a hint.
func (s *Set) HandleRenew(ctx context.Context, q *wire.RenewRequest) *wire.RenewReply {
	refs := q.GetSessions()
	reply := &wire.RenewReply{Answers: make([]wire.RenewReply_Answer, len(refs)), Hints: make([]string, len(refs))}
	byShard := map[uint32][]int{}
	for i, ref := range refs {
		reply.Answers[i] = wire.RenewReply_NOT_OWNER
		byShard[ref.GetShard()] = append(byShard[ref.GetShard()], i)
	}
	var wg sync.WaitGroup
	for shard, indexes := range byShard {
		r := s.router(int(shard))
		if r == nil {
			continue
		}
		wg.Go(func() { // Stops when its entries are applied or abandoned, or its relayed call ends.
			own := make([]*wire.SessionRef, len(indexes))
			for k, i := range indexes {
				own[k] = refs[i]
			}
			answers, hint := s.renewShard(ctx, r, own, q.GetRelay())
			for k, a := range answers {
				reply.Answers[indexes[k]] = a
			}
			reply.Hints[indexes[len(indexes)-1]] = hint
		})
	}
	wg.Wait()
	return reply
}

// renewShard renews sessions of the shard of r. It returns no answers if no owner was reached, and
// in any case the node that appears to own the shard.
func (s *Set) renewShard(ctx context.Context, r *Router, refs []*wire.SessionRef, relay bool) (answers []wire.RenewReply_Answer, hint string) {
	if o := r.Local.Owned(); o != nil {
		return o.Timers.Renew(ctx, refs), s.rt.ID.Node
	}
	if !relay {
		return nil, r.Likely()
	}
	hint = r.relay(ctx, func(node string) (served bool, hint string) {
		reply, err := s.Renew(ctx, node, &wire.RenewRequest{Sessions: refs})
		if err != nil || len(reply.GetAnswers()) != len(refs) || len(reply.GetHints()) != len(refs) {
			return false, ""
		}
		answers = reply.GetAnswers()
		return slices.ContainsFunc(answers, func(a wire.RenewReply_Answer) bool { return a != wire.RenewReply_NOT_OWNER }), reply.GetHints()[len(refs)-1]
	})
	return answers, hint
}

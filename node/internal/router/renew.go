package router

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/fsm"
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
	return reply, err
}

// HandleRenew renews the sessions of the shards that this node owns. It relays the others if the
// request allows that.
func (s *Set) HandleRenew(ctx context.Context, q *wire.RenewRequest) *wire.RenewReply {
	refs := q.GetSessions()
	reply := &wire.RenewReply{Answers: make([]wire.RenewReply_Answer, len(refs)), Hints: make([]string, len(refs))}
	byShard, elsewhere := map[uint32][]int{}, map[string][]int{}
	for i, ref := range refs {
		r := s.router(int(ref.GetShard()))
		switch {
		case r == nil:
			reply.Answers[i] = wire.RenewReply_NOT_OWNER
		case r.Local.Owned() == nil:
			likely := r.Likely()
			reply.Answers[i], reply.Hints[i] = wire.RenewReply_NOT_OWNER, likely
			if q.GetRelay() && likely != s.rt.ID.Node {
				elsewhere[likely] = append(elsewhere[likely], i)
			}
		default:
			reply.Hints[i] = s.rt.ID.Node
			byShard[ref.GetShard()] = append(byShard[ref.GetShard()], i)
		}
	}
	var wg sync.WaitGroup
	for shard, indexes := range byShard {
		// Stops when its entry, if any, has been applied or abandoned.
		wg.Go(func() { s.renewOwned(ctx, s.router(int(shard)), refs, indexes, reply) })
	}
	for node, indexes := range elsewhere {
		// Stops when answered or when ctx ends.
		wg.Go(func() { s.renewRelayed(ctx, node, refs, indexes, reply) })
	}
	wg.Wait()
	return reply
}

// renewOwned renews the sessions at the given indexes of refs. All of them belong to the shard g.
func (s *Set) renewOwned(ctx context.Context, r *Router, refs []*wire.SessionRef, indexes []int, reply *wire.RenewReply) {
	o := r.Local.Owned()
	if o == nil {
		for _, i := range indexes {
			reply.Answers[i] = wire.RenewReply_NOT_OWNER
		}
		return
	}
	ids := make([]fsm.Token, len(indexes))
	for k, i := range indexes {
		ids[k] = fsm.Token(refs[i].GetSession())
	}
	for k, a := range o.Timers.Renew(ctx, ids) {
		reply.Answers[indexes[k]] = a
	}
}

// renewRelayed asks node to renew the sessions at the given indexes of refs. If that fails, their
// answers in reply stay unchanged.
func (s *Set) renewRelayed(ctx context.Context, node string, refs []*wire.SessionRef, indexes []int, reply *wire.RenewReply) {
	q := &wire.RenewRequest{Sessions: make([]*wire.SessionRef, len(indexes))}
	for k, i := range indexes {
		q.Sessions[k] = refs[i]
	}
	r, err := s.Renew(ctx, node, q)
	if err != nil || len(r.GetAnswers()) != len(indexes) {
		return
	}
	for k, i := range indexes {
		reply.Answers[i] = r.GetAnswers()[k]
	}
}

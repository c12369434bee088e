package ratelimit

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxHistory is how long a loss of buckets is remembered. A new cluster starts with this history.
const maxHistory = 3650 * 24 * time.Hour

// A store holds the newest buckets of one shard that this node has served or received.
type store struct {
	s     *Service
	local *shard.Local

	mu sync.Mutex // guards generation
	generation
}

// A generation is the buckets of one ownership.
type generation struct {
	token fsm.Token
	table gcra.Table
	// completeFrom is the time from which the table reflects every grant. Nothing is served before
	// it, and the buckets of strict limiters count as empty at that time.
	completeFrom time.Duration
	// frozen is set once a handover has begun to send the buckets.
	frozen *transfer
	// missing counts the buckets that have yet to arrive from another node. Their ages count up to
	// receivedAt, when the first page arrived.
	missing    int
	receivedAt time.Duration
}

// HandleTake serves or relays a request. An invalid request takes no tokens.
func (s *Service) HandleTake(ctx context.Context, q *wire.TakeRequest) (*wire.TakeReply, error) {
	if to := q.GetRelayTo(); to != "" {
		reply, err := s.exchange(ctx, path{owner: to}, q.GetTakes())
		if err != nil { // The error's code is about this node, so it must not reach the caller.
			return nil, fmt.Errorf("relay to node %s: %v", to, err)
		}
		return reply, nil
	}
	if len(q.GetTakes()) > maxBatch {
		return nil, peer.InvalidRequest(wire.MethodTake)
	}
	requests := make([]request, len(q.GetTakes()))
	for i, t := range q.GetTakes() {
		var ok bool
		requests[i], ok = decodeRequest(t)
		if !ok || t.GetShard() == 0 || t.GetShard() >= uint32(len(s.shards)) {
			return nil, peer.InvalidRequest(wire.MethodTake)
		}
	}
	reply := &wire.TakeReply{Results: make([]*wire.TakeResult, len(requests))}
	for i, t := range q.GetTakes() {
		sh := s.shards[t.GetShard()]
		reply.Results[i] = sh.store.take(requests[i]).encode()
		if reply.Results[i].GetStatus() == wire.TakeResult_NOT_OWNER {
			reply.Results[i].Hint = sh.route.router.Likely()
		}
	}
	return reply, nil
}

// take decides a request if this node owns the shard.
func (st *store) take(q request) decision {
	o := st.local.LastOwnership()
	if o == nil || !o.GoodFast() {
		return decision{}
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	now := st.s.rt.Clock.Now()
	switch {
	case !o.GoodAt(now):
		return decision{}
	case now < o.Since()+maxAhead && st.lacks(o.Token(), o.Previous()): // The copy may still arrive.
		return decision{status: wire.TakeResult_MOVING}
	case !st.adopt(o.Token(), o.Previous(), o.Since()):
		return decision{}
	case st.frozen != nil || now < st.completeFrom:
		return decision{status: wire.TakeResult_MOVING}
	}
	var absent gcra.Bucket
	if q.strict && now-st.completeFrom < maxHistory {
		absent = q.rate.Empty(st.completeFrom)
	}
	d := q.apply(&st.table, absent, now)
	st.s.scheduleSweep()
	return d
}

// adopt makes g the generation of the ownership that has token, replaced the claim previous, and
// began at since. It returns false if g belongs to a later ownership.
func (g *generation) adopt(token, previous fsm.Token, since time.Duration) bool {
	switch {
	case g.token >= token:
	case g.lacks(token, previous):
		*g = generation{token: token, completeFrom: since + maxAhead}
	case previous == 0:
		*g = generation{token: token, completeFrom: since - maxHistory}
	default:
		g.token, g.frozen = token, nil
	}
	return g.token == token
}

// lacks reports whether a new ownership would have to start without the buckets of its predecessor.
func (g *generation) lacks(token, previous fsm.Token) bool {
	switch {
	case g.token >= token:
		return false
	case previous == 0:
		return token.Era() > 0 // The shard has a base, so it may replace an earlier shard.
	}
	return g.token != previous || g.missing > 0
}

// sweep removes the full buckets, or all buckets if this node can no longer inherit them. It returns
// the number that remain.
func (st *store) sweep() int {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.table.Len() == 0 {
		return 0
	}
	if st.supersededLocked() {
		st.generation = generation{}
	}
	st.table.Sweep(st.s.rt.Clock.Now())
	return st.table.Len()
}

func (st *store) supersededLocked() bool {
	m := st.local.Machine()
	if m == nil {
		return st.local.Owned() == nil
	}
	last := m.LastClaim()
	return last.Token > st.token && last.Node != st.s.rt.ID.Node
}

func (st *store) size() int {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.table.Len()
}

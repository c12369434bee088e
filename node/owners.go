package node

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A ShardOwner reports which node owns a shard and under which token. A zero Member means that no
// owner is known.
type ShardOwner struct {
	Shard  int
	Member Member
	Token  Token
}

// Owner returns the owner of a shard and its fencing token. The answer is fresh: the owner itself
// gave it, under a valid lease, after the call began.
//
// Owner returns [ErrNoQuorum] if no owner was reached in time, [ErrInvalid] if the shard number is
// out of range, and [ErrClosed] if the node has stopped.
func (n *Node) Owner(ctx context.Context, shard int) (Member, Token, error) {
	ctx, end, err := callctx.Begin(ctx, n.rt, true)
	if err != nil {
		return Member{}, 0, fmt.Errorf("owner of shard %d: %w", shard, err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return Member{}, 0, err
	}
	if shard < 0 || shard > cl.UserShards() {
		return Member{}, 0, fmt.Errorf("owner of shard %d: %w: the cluster has shards 1 to %d", shard, ErrInvalid, cl.UserShards())
	}
	node, token, err := cl.parts[shard].router.Owner(ctx)
	if err != nil {
		return Member{}, 0, err
	}
	return n.memberOf(node), token, nil
}

// WatchOwners yields the current owner of each user shard, and then each change of owner. When ctx
// ends or the node stops, it yields that error last.
//
// The results reflect this node's knowledge and may lag. A node with a voting replica of the shard
// learns the owner from its Raft log. Any other node polls once a second.
//
// Changes between two iterations are coalesced. The latest owner is never lost, and a node that
// loses and regains a shard appears with a new token. If this node does not know an owner's address
// yet, the owner is yielded again once the address is known.
func (n *Node) WatchOwners(ctx context.Context) iter.Seq2[ShardOwner, error] {
	return func(yield func(ShardOwner, error) bool) {
		ctx, end := n.rt.Bind(ctx)
		w := &ownersWatch{n: n, yield: yield, last: map[int]ShardOwner{}, highestToken: map[int]Token{}, pending: map[int]bool{}}
		defer w.lookups.Wait()
		defer end()
		cl, err := n.waitCluster(ctx)
		if err != nil {
			yield(ShardOwner{}, err)
			return
		}
		w.shards, w.answers = cl.parts, make(chan ShardOwner, cl.UserShards())
		poll := time.NewTicker(time.Second)
		defer poll.Stop()
		for {
			moved := cl.shards.OwnersChanged()
			for _, g := range cl.parts[1:] {
				if now, ok := w.ownerFromLog(g, w.highestToken[int(g.local.ID)]); !ok {
					w.lookUp(ctx, g)
				} else if !w.emit(now) {
					return
				}
			}
			if !w.wait(ctx, moved, poll.C) {
				return
			}
		}
	}
}

// ownersWatch is the state of one WatchOwners iteration.
type ownersWatch struct {
	n            *Node
	shards       []*shardParts
	yield        func(ShardOwner, error) bool
	last         map[int]ShardOwner // last owner yielded, by shard
	highestToken map[int]Token      // highest token yielded, by shard
	pending      map[int]bool       // shards with an owner lookup in progress
	answers      chan ShardOwner    // buffered for all shards
	lookups      sync.WaitGroup
}

// emit yields the owner if it or its address is new. A node that has just started learns owners
// before their addresses. It reports whether to continue.
func (w *ownersWatch) emit(now ShardOwner) bool {
	was, ok := w.last[now.Shard]
	sameOwner := ok && was.Token == now.Token && was.Member.ID == now.Member.ID
	if sameOwner && (now.Member.Addr == "" || was.Member.Addr == now.Member.Addr) {
		return true
	}
	w.last[now.Shard], w.highestToken[now.Shard] = now, max(now.Token, w.highestToken[now.Shard])
	return w.yield(now, nil)
}

// wait yields the answers of other nodes until it is time to check all shards again. It reports
// whether to continue.
func (w *ownersWatch) wait(ctx context.Context, moved <-chan struct{}, poll <-chan time.Time) bool {
	for {
		select {
		case now := <-w.answers:
			delete(w.pending, now.Shard)
			// Drop the answer if the local log now knows better, or if the lookup was canceled and
			// so proves nothing.
			if _, ok := w.ownerFromLog(w.shards[now.Shard], w.highestToken[now.Shard]); ok || ctx.Err() != nil {
				continue
			}
			if !w.emit(now) {
				return false
			}
		case <-moved:
			return true
		case <-poll:
			return true
		case <-ctx.Done():
			w.yield(ShardOwner{}, fmt.Errorf("watch owners: %w", syncx.Cause(ctx)))
			return false
		}
	}
}

// lookUp looks up the shard's owner in the background, so that other shards are not delayed.
func (w *ownersWatch) lookUp(ctx context.Context, g *shardParts) {
	if w.pending[int(g.local.ID)] {
		return
	}
	w.pending[int(g.local.ID)] = true
	w.lookups.Go(func() { // Stops within a second or when ctx ends.
		ctx, cancel := context.WithTimeout(ctx, w.n.rt.Allow(time.Second))
		defer cancel()
		s := ShardOwner{Shard: int(g.local.ID)}
		if node, t, err := g.router.Owner(ctx); err == nil {
			s.Member, s.Token = w.n.memberOf(node), t
		}
		w.answers <- s
	})
}

// ownerFromLog returns the owner according to the local Raft log. The result ok is false if this
// node has no voting replica that is in sync, or if the replica has not yet applied the claim with
// the token least and so knows only earlier owners.
func (w *ownersWatch) ownerFromLog(g *shardParts, minToken Token) (s ShardOwner, ok bool) {
	rep := g.local.Replica()
	if rep == nil || !rep.IsVoter() || g.local.OutOfSync() {
		return s, false
	}
	var c fsm.Claim
	if m := rep.Machine(); m != nil {
		c = m.LastClaim()
	}
	s.Shard = int(g.local.ID)
	if c.Token != 0 && !c.Released {
		s.Member, s.Token = w.n.memberOf(c.Node), c.Token
	}
	return s, c.Token >= minToken
}

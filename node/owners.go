package node

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/wire"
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
	ctx, end, err := n.begin(ctx, true)
	if err != nil {
		return Member{}, 0, fmt.Errorf("owner of shard %d: %w", shard, err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return Member{}, 0, err
	}
	if shard < 0 || shard > cl.shards() {
		return Member{}, 0, fmt.Errorf("owner of shard %d: %w: the cluster has 1 to %d", shard, ErrInvalid, cl.shards())
	}
	node, token, err := cl.groups[shard].owner(ctx)
	if err != nil {
		return Member{}, 0, err
	}
	return n.memberOf(node), token, nil
}

func (g *group) owner(ctx context.Context) (node string, t Token, err error) {
	id, err := g.identify(ctx, 0)
	return id.GetNode(), Token(id.GetToken()), err
}

// identify asks the shard's owner to describe itself. If the revision seen is committed, the owner
// applies it before answering.
func (g *group) identify(ctx context.Context, seen Revision) (*wire.Identity, error) {
	reply, _, err := g.ask(ctx, "find owner", &wire.OwnerRequest{Seen: uint64(seen), Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}})
	return reply.GetIdentity(), err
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
		ctx, end := n.watching(ctx)
		w := &ownersWatch{yield: yield, told: map[int]ShardOwner{}, highest: map[int]Token{}, asked: map[int]bool{}}
		defer w.asks.Wait()
		defer end()
		cl, err := n.waitCluster(ctx)
		if err != nil {
			yield(ShardOwner{}, err)
			return
		}
		w.groups, w.answers = cl.groups, make(chan ShardOwner, cl.shards())
		look := time.NewTicker(time.Second)
		defer look.Stop()
		for {
			moved := n.owning.next()
			for _, g := range cl.groups[1:] {
				if now, ok := g.heard(w.highest[int(g.id)]); !ok {
					w.ask(ctx, g)
				} else if !w.tell(now) {
					return
				}
			}
			if !w.wait(ctx, moved, look.C) {
				return
			}
		}
	}
}

// ownersWatch is the state of one WatchOwners iteration.
type ownersWatch struct {
	groups  []*group
	yield   func(ShardOwner, error) bool
	told    map[int]ShardOwner // last owner yielded, by shard
	highest map[int]Token      // highest token yielded, by shard
	asked   map[int]bool       // shards with an owner lookup in progress
	answers chan ShardOwner    // buffered for all shards
	asks    sync.WaitGroup
}

// tell yields the owner if it or its address is new. A node that has just started learns owners
// before their addresses. It reports whether to continue.
func (w *ownersWatch) tell(now ShardOwner) bool {
	if was, ok := w.told[now.Shard]; ok && was.Token == now.Token && was.Member.ID == now.Member.ID && (now.Member.Addr == "" || was.Member.Addr == now.Member.Addr) {
		return true
	}
	w.told[now.Shard], w.highest[now.Shard] = now, max(now.Token, w.highest[now.Shard])
	return w.yield(now, nil)
}

// wait yields the answers of other nodes until it is time to check all shards again. It reports
// whether to continue.
func (w *ownersWatch) wait(ctx context.Context, moved <-chan struct{}, look <-chan time.Time) bool {
	for {
		select {
		case now := <-w.answers:
			delete(w.asked, now.Shard)
			// Drop the answer if the local log now knows better, or if the lookup was canceled and
			// so proves nothing.
			if _, ok := w.groups[now.Shard].heard(w.highest[now.Shard]); ok || ctx.Err() != nil {
				continue
			}
			if !w.tell(now) {
				return false
			}
		case <-moved:
			return true
		case <-look:
			return true
		case <-ctx.Done():
			w.yield(ShardOwner{}, fmt.Errorf("watch owners: %w", context.Cause(ctx)))
			return false
		}
	}
}

// ask looks up the shard's owner in the background, so that other shards are not delayed.
func (w *ownersWatch) ask(ctx context.Context, g *group) {
	if w.asked[int(g.id)] {
		return
	}
	w.asked[int(g.id)] = true
	w.asks.Go(func() { // Stops within a second or when ctx ends.
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		s := ShardOwner{Shard: int(g.id)}
		if node, t, err := g.owner(ctx); err == nil {
			s.Member, s.Token = g.n.memberOf(node), t
		}
		w.answers <- s
	})
}

// heard returns the owner according to the local Raft log. The result ok is false if this node has
// no voting replica that is in sync, or if the replica has not yet applied the claim with the token
// least and so knows only earlier owners.
func (g *group) heard(least Token) (s ShardOwner, ok bool) {
	l := g.here()
	if l == nil || !l.votes.Load() || g.deaf() {
		return s, false
	}
	var c fsm.Claim
	if m := l.machine.Load(); m != nil {
		c = m.LastClaim()
	}
	s.Shard = int(g.id)
	if c.Token != 0 && !c.Released {
		s.Member, s.Token = g.n.memberOf(c.Node), c.Token
	}
	return s, c.Token >= least
}

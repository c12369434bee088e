package node

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// serveIdle holds another node's idle long polls until one of them is due, or for base.LongPoll.
func (n *Node) serveIdle(ctx context.Context, q *wire.IdleRequest) (wire.Message, error) {
	const pollsPerShard = 2 // for notices and for changes
	if len(q.GetPolls()) > pollsPerShard*len(n.cluster.Load().routers.Routers) {
		return nil, peer.InvalidRequest(wire.MethodIdle)
	}
	ctx, cancel := context.WithTimeout(ctx, base.LongPoll)
	defer cancel()
	due := make([]bool, len(q.GetPolls()))
	var polls sync.WaitGroup
	for i, poll := range q.GetPolls() {
		polls.Go(func() { // Stops when ctx ends.
			n.awaitDue(ctx, poll)
			due[i] = ctx.Err() == nil
			cancel()
		})
	}
	defer context.AfterFunc(n.rt.Ctx, cancel)()
	polls.Wait()
	reply := &wire.IdleReply{}
	for i := range due {
		if due[i] || n.rt.Ctx.Err() != nil {
			reply.Due = append(reply.Due, uint32(i))
		}
	}
	return reply, nil
}

// awaitDue blocks while a poll would return nothing. A poll that this node cannot serve is due.
func (n *Node) awaitDue(ctx context.Context, poll *wire.IdlePoll) {
	g := n.shardParts(int(poll.GetShard()))
	if g == nil {
		return
	}
	switch kind := poll.GetKind().(type) {
	case *wire.IdlePoll_ChangesFrom:
		g.feed.AwaitRevision(ctx, Revision(kind.ChangesFrom))
	case *wire.IdlePoll_Notices:
		if o := g.local.Serving(); o != nil {
			o.Waiters.AwaitNotice(ctx, kind.Notices)
		}
	}
}

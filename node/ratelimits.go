package node

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// serveTake answers another node's rate limiters.
func (n *Node) serveTake(ctx context.Context, q *wire.TakeRequest) (wire.Message, error) {
	if _, err := n.shardForRequest(q.GetHeader(), 0); err != nil {
		return nil, err
	}
	return n.rateLimits.HandleTake(ctx, q)
}

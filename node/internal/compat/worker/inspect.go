package main

import (
	"context"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// inspect executes the operations that verify replicas and decode a record.
func inspect(ctx context.Context, n *node.Node, q protocol.Request) (protocol.Reply, error) {
	switch q.Op {
	case "verify":
		return asJSON(n.Verify(ctx, nil))
	case "last-verified":
		return asJSON(n.LastVerified(ctx))
	}
	limits := node.Typed[protocol.Limits]{Shard: n.Shard(q.Key), Decode: node.DecodeWithDefaults(protocol.DefaultLimits())}
	value, _, err := limits.Get(ctx, q.Key)
	return asJSON(value, err)
}

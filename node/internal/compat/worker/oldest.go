//go:build release0.1.0

package main

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

func recovery(_ context.Context, _ *node.Node, q protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{}, fmt.Errorf("release 0.1.0 has no operation %q", q.Op)
}

func packages(ctx context.Context, n *node.Node, q protocol.Request) (protocol.Reply, error) {
	return recovery(ctx, n, q)
}

//go:build release0.1.0 || release0.2.0 || release0.3.0 || release0.4.0

package main

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

func tasks(_ context.Context, _ *node.Node, q protocol.Request) error {
	return fmt.Errorf("releases before 0.5.0 have no operation %q", q.Op)
}

type database struct{}

func (*database) setLimit(ctx context.Context, n *node.Node, q protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{}, tasks(ctx, n, q)
}

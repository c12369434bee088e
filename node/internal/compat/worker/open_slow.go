//go:build slow

package main

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest/probe"
)

// openNode opens a node whose disk becomes slow once the node is ready, so that its timeouts rise.
func openNode(ctx context.Context, c node.Config) (*node.Node, error) {
	n, err := probe.Open(ctx, c, 0)
	if err != nil {
		return nil, err
	}
	go func() { // stops when the node is ready or closed
		_ = n.Ready(context.WithoutCancel(ctx))
		n.SlowDisk(time.Second)
	}()
	return n.Node, nil
}

//go:build snapshots

package main

import (
	"context"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
)

// openNode opens a node that takes snapshots and compacts its log after a few entries, which keeps
// golden directories small. The public API has no such setting.
func openNode(ctx context.Context, c node.Config) (*node.Node, error) {
	e, err := env.System()
	if err != nil {
		return nil, err
	}
	e.SnapshotEntries, e.KeptEntries = 40, 10
	return node.Open(env.With(ctx, e), c)
}

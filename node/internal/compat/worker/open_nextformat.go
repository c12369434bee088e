//go:build nextformat

package main

import (
	"context"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
)

// openNode opens a node that supports one more format than the working tree, as a later release will.
func openNode(ctx context.Context, c node.Config) (*node.Node, error) {
	e, err := env.System()
	if err != nil {
		return nil, err
	}
	e.MaxFormat = fsm.Version + 1
	return node.Open(env.With(ctx, e), c)
}

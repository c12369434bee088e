//go:build !app && !nextformat && !slow && !snapshots && !soak

package main

import (
	"context"

	"github.com/oarlock/oarlock/node"
)

func openNode(ctx context.Context, c node.Config) (*node.Node, error) { return node.Open(ctx, c) }

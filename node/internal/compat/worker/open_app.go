//go:build app

package main

import (
	"context"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
)

// openNode opens a node through package app, which keeps track of the keys that crash the process.
func openNode(ctx context.Context, c node.Config) (*node.Node, error) {
	service, err := app.Open(ctx, c, nil, nil)
	if err != nil {
		return nil, err
	}
	return service.Node, nil
}

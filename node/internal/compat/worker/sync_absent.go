//go:build release0.1.0 || release0.2.0 || release0.3.0 || release0.4.0 || release0.5.0 || release0.6.0

package main

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

func syncTasks(context.Context, *node.Node, protocol.Request) error {
	return errors.New("releases before 0.7.0 have no Set.Sync")
}

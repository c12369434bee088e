//go:build !recovery

package main

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

func recovery(context.Context, *node.Node, protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{}, errors.New("build the worker with -tags recovery")
}

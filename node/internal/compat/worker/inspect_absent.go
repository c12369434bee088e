//go:build release0.1.0 || release0.2.0 || release0.3.0 || release0.4.0 || release0.5.0 || release0.6.0 || release0.7.0

package main

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

func inspect(_ context.Context, _ *node.Node, q protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{}, fmt.Errorf("releases before 0.8.0 have no operation %q", q.Op)
}

//go:build release0.1.0 || release0.2.0

package main

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

type features struct{}

func (features) do(_ context.Context, _ *node.Node, q protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{}, fmt.Errorf("releases before 0.3.0 have no operation %q", q.Op)
}

//go:build !soak

package main

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

type soak struct{}

func (soak) do(_ context.Context, _ *node.Node, _ *features, q protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{}, fmt.Errorf("the operation %q needs the build tag soak", q.Op)
}

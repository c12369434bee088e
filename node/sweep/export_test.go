package sweep

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node"
)

// RunWithClock is Run on a node with the given wall clock. The node's peers still see the true time.
func (l Loop) RunWithClock(ctx context.Context, n *node.Node, wallClock func() time.Time) error {
	return l.run(ctx, n, wallClock)
}

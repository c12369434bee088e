// Package bridge gives the feature packages of this module access to the parts of a node that are
// not public.
package bridge

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/pace"
)

// Node is a *node.Node, which this package cannot import.
type Node interface{ ClusterFormat() uint32 }

// Parts are the parts of a node that features may use.
type Parts struct {
	Runtime *base.Runtime
	Pace    *pace.Monitor
}

// Of returns the parts of a node. Package node sets it during initialization, so that Node needs no
// exported method.
var Of func(Node) Parts

// Allow is base.Runtime.Allow for a node.
func Allow(n Node, d time.Duration) time.Duration { return Of(n).Runtime.Allow(d) }

package bridge

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/cluster/departure"
)

// Package node sets these functions during initialization.
var (
	// Departure returns the node's part in the order of stops.
	Departure func(Node) *departure.Coordinator
	// OnHandOver is like Node.OnShutdown for Node.HandOver. Shutdown alone does not run fn.
	OnHandOver func(n Node, fn func(context.Context) error) (remove func(), err error)
)

// Stopping reports whether Node.HandOver or Node.Shutdown has begun.
func Stopping(n Node) bool { return Departure(n).Phase() != departure.Staying }

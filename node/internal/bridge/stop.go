package bridge

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/departure"
)

// Package node sets these functions during initialization.
var (
	// Departure returns the node's part in the order of stops.
	Departure func(Node) *departure.Coordinator
	// OnHandOver is like Node.OnShutdown for Node.HandOver. Shutdown alone does not run fn.
	OnHandOver func(n Node, fn func(context.Context) error) (remove func(), err error)
	// ExpectShutdownTime says how long the node's stop may take, from HandOver or Shutdown on. Health then
	// warns if an ephemeral node's replicas are too large to move in that time. Call it once.
	ExpectShutdownTime func(n Node, timeout time.Duration)
	// AwaitOnStop makes Node.HandOver and Node.Shutdown call wait whenever they have given up shards or
	// partitions, while the node's sessions still work. wait must limit its own time.
	AwaitOnStop func(n Node, wait func(context.Context) error)
)

// Stopping reports whether Node.HandOver or Node.Shutdown has begun.
func Stopping(n Node) bool { return Departure(n).Phase() != departure.Staying }

package base

import (
	"context"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A StopDelay is the time in which a stopping service still gets requests from its load balancer. The hand-over
// runs meanwhile, but gives up no work and no copy that no other node can take. The zero value has not begun.
type StopDelay struct{ over atomic.Pointer[syncx.Signal] }

// Begin begins the delay, which lasts until end is called.
func (d *StopDelay) Begin() (end func()) {
	over := &syncx.Signal{}
	d.over.Store(over)
	return over.Fire
}

// Begun reports whether a service has begun to stop the node. The delay may be over.
func (d *StopDelay) Begun() bool { return d.over.Load() != nil }

// Running reports whether the delay has begun and is not over.
func (d *StopDelay) Running() bool { return d.Begun() && !syncx.IsClosed(d.over.Load().Done()) }

// Wait waits while the delay is running, or until ctx ends.
func (d *StopDelay) Wait(ctx context.Context) {
	if d.Begun() {
		_ = syncx.Await(ctx, d.over.Load().Done()) // The caller continues in both cases.
	}
}

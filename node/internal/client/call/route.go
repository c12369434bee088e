package call

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
)

// A Route finds the holders of a target's keys. Only Join may block.
type Route interface {
	router.Route
	// Shard returns the number of the shard that decides who holds the key, or 0 if it is not known.
	Shard(key string) int
	// Join asks for keys to be placed on this node, until leave is called.
	Join() (leave func(), err error)
	// Life ends when the target is closed.
	Life() context.Context
	// Callback returns the admission of a callback that was given the hold, which the callback must
	// not leave. The hooks run before the hold's handover begins, while requests are still admitted.
	Callback(h router.Hold) (a router.Admission, beforeHandover *syncx.Hooks)
}

package forward

import (
	"context"
	"strconv"

	"github.com/oarlock/oarlock/node/internal/router"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// A Route is the way to the owner of one request's key.
type Route interface {
	// Name is the same on every node for the same key. The receiver compares it with its own.
	Name() string
	// Group is the same for keys that always have the same owner.
	Group() uint64
	// Enter admits the request if this node owns the key, and otherwise returns nil.
	Enter() *Admission
	// Likely returns the node that probably owns the key, or "".
	Likely() string
	// Candidates returns the nodes to try in turn. It is never empty.
	Candidates() []string
	// Served notes that the node answered.
	Served(node string)
	// Changed returns a channel that is closed when an owner may have changed.
	Changed() <-chan struct{}
}

// An Admission lets one request run under a hold. A handover waits until Leave is called.
type Admission struct {
	// Good reports whether the hold is still trusted.
	Good func() bool
	// Draining returns a context that ends when the hold is lost or its handover begins.
	Draining func(context.Context) context.Context
	// Lost ends when the hold does.
	Lost context.Context
	// Attach returns a context from which the handler can get the hold.
	Attach func(context.Context) context.Context
	Leave  func()
}

// keyRoute is a Route together with its key and the shard of that key.
type keyRoute struct {
	Route
	key   string
	shard uint64
}

// shardRoute leads to the owner of a shard.
type shardRoute struct {
	router *router.Router
	shards *shard.Set
	attach func(context.Context, *shard.Ownership) context.Context
}

func (r shardRoute) Name() string             { return strconv.FormatUint(r.router.Local.ID, 10) }
func (r shardRoute) Group() uint64            { return r.router.Local.ID }
func (r shardRoute) Likely() string           { return r.router.Likely() }
func (r shardRoute) Candidates() []string     { return r.router.Candidates() }
func (r shardRoute) Served(node string)       { r.router.Local.SetHint(node) }
func (r shardRoute) Changed() <-chan struct{} { return r.shards.OwnersChanged() }

func (r shardRoute) Enter() *Admission {
	o := r.router.Local.Enter()
	if o == nil {
		return nil
	}
	return &Admission{
		Good: o.Good, Draining: o.Hold.Context, Lost: o.Context(), Leave: o.Leave,
		Attach: func(ctx context.Context) context.Context { return r.attach(ctx, o) },
	}
}

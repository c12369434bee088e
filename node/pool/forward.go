package pool

import (
	"context"
	"net/http"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
)

// Forward returns an HTTP handler that runs h on the node that holds the partition of the request's
// key. Within h, [FromContext] returns that partition. Everything in the documentation of
// node.Node.Forward applies, with partitions for shards: h runs at most once for each request, a
// handover waits for it, and a restart that begins with Node.HandOver fails no request.
//
// A node runs h only while it is a worker through the same Pool. A worker that only serves
// requests passes Own a function that returns nil. Nodes that are not workers can use Forward too.
// Forward panics if key or h is nil.
func (p *Pool) Forward(key func(*http.Request) string, opts *node.ForwardOptions, h http.Handler) http.Handler {
	return p.n.ForwardTo(route{p}, key, opts, h)
}

type partitionKey struct{}

// FromContext returns the partition under which [Pool.Forward] or package node/call is running a
// handler, given the handler's context. For any other context it returns nil, which holds nothing.
func FromContext(ctx context.Context) *Partition {
	part, _ := ctx.Value(partitionKey{}).(*Partition)
	return part
}

// Held returns the partition of a key if this node holds it now and is not handing it over. It uses
// no network. Unlike with [Pool.Own] and [Pool.Forward], a handover does not wait for the caller.
func (p *Pool) Held(key string) (*Partition, bool) {
	v, hash := p.view.Load(), xxhash.Sum64String(key)
	for size := v.Partitions; size >= v.Initial; size /= 2 {
		if part, ok := p.held.Load(partitionOf(hash, size)); ok && part.(*Partition).Check() == nil {
			return part.(*Partition), true
		}
	}
	return nil, false
}

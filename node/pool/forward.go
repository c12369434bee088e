package pool

import (
	"context"
	"math/rand/v2"
	"net/http"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
)

// Forward returns an HTTP handler that runs h on the node that holds the partition of the request's
// key. Within h, [FromContext] returns that partition. Everything in the documentation of
// node.Node.Forward applies, with partitions for shards: h runs at most once for each request, a
// handover waits for it, and a restart that begins with Node.Shutdown fails no request.
//
// A node runs h only while it is a worker through the same Pool. A worker that only serves
// requests passes Own a function that returns nil. Nodes that are not workers can use Forward too.
// Forward panics if key or h is nil.
func (p *Pool) Forward(key func(*http.Request) string, opts *node.ForwardOptions, h http.Handler) http.Handler {
	return p.n.ForwardTo(router{p}, key, opts, h)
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

// router implements node.Router.
type router struct{ *Pool }

func (r router) Admit(key string) (node.Admission, bool) {
	part, ok := r.Held(key)
	if !ok || !part.enter() {
		return node.Admission{}, false
	}
	return node.Admission{
		Hold: part, Lost: part.lock.Context(context.Background()), Leave: part.leave,
		Attach: func(ctx context.Context) context.Context { return context.WithValue(ctx, partitionKey{}, part) },
	}, true
}

// Candidates returns the assignee, and the worker of a random partition. If this node is closed or
// its plan is stale, that worker names the right node.
func (r router) Candidates(key string) []string {
	v := r.view.Load()
	return []string{
		v.assignee(partitionOf(xxhash.Sum64String(key), v.Partitions).index),
		v.assignee(rand.IntN(v.Partitions)),
	}
}

// Group returns the partition of a key. Requests for one partition wait for its holder together.
func (r router) Group(key string) int { return r.PartitionOf(key) }

func (r router) Changed() <-chan struct{} { return r.rerouted.Next() }

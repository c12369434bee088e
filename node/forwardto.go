package node

import (
	"context"
	"net/http"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/client/router"
)

// A Router tells [Node.ForwardTo] which node serves a key. Package node/pool implements it for
// partitions. Its methods are called concurrently, also after the node has closed, and must not
// block.
//
// Requests that wait for the same key share their retries. If keys move in groups, a Router should
// also have the method Group(key string) int. Requests for the same group then share them.
type Router interface {
	// Admit admits a request if this node holds the key and is not handing it over. Admit alone
	// decides where a request runs.
	Admit(key string) (Admission, bool)
	// Candidates returns the UUIDs of the nodes that may hold the key, the most likely first. They
	// are tried in turn. A node that refuses a request names its own first candidate.
	Candidates(key string) []string
	// Changed returns a channel that is closed when the answers of Admit or Candidates may have
	// changed. Waiting requests are then retried early.
	Changed() <-chan struct{}
}

// An Admission lets one request run under a hold. All of its fields must be set.
type Admission struct {
	// Hold is what the request runs under. Its Done channel is closed when a handover begins.
	Hold Hold
	// Lost ends when the hold is lost or released. The request's context ends with it.
	Lost context.Context
	// Attach returns the handler's context, given the request's.
	Attach func(context.Context) context.Context
	// Leave is called once, when the request has ended. A handover should wait for that.
	Leave func()
}

// ForwardTo is like [Node.Forward], and gives the same guarantees, but runs h on the node where
// the router admits the request. That may be a node without replicas. Within h, [OwnershipOf]
// returns the zero Ownership. ForwardTo panics if router, key or h is nil.
func (n *Node) ForwardTo(router Router, key func(*http.Request) string, opts *ForwardOptions, h http.Handler) http.Handler {
	if router == nil || key == nil || h == nil {
		panic("node: ForwardTo needs a router, a key and a handler")
	}
	c := n.forwardConfig(key, h)
	c.Route, c.AnyNode = customRoute{router}, true
	if tasks, ok := router.(interface{ Await(context.Context) bool }); ok {
		c.Await = tasks.Await
	}
	return n.forwards.NewHandler(c)
}

// customRoute is the route that a Router gives.
type customRoute struct{ Router }

func (r customRoute) Enter(key string) (_ router.Admission, draining bool) {
	if a, ok := r.Admit(key); ok {
		return customAdmission{a.Hold, a}, false
	}
	return nil, false
}

func (r customRoute) Group(key string) int {
	if g, ok := r.Router.(interface{ Group(key string) int }); ok {
		return g.Group(key)
	}
	return int(xxhash.Sum64String(key))
}

func (r customRoute) Candidates(key string) []string {
	if nodes := r.Router.Candidates(key); len(nodes) > 0 {
		return nodes
	}
	return []string{""} // No node has this UUID, so the request waits.
}

func (r customRoute) Likely(key string) string { return r.Candidates(key)[0] }

// Served lets the routers of this module learn where a key is.
func (r customRoute) Served(key, node string) {
	if learner, ok := r.Router.(interface{ Served(key, node string) }); ok {
		learner.Served(key, node)
	}
}

type customAdmission struct {
	Hold
	given Admission
}

func (a customAdmission) Lost() context.Context                      { return a.given.Lost }
func (a customAdmission) Attach(ctx context.Context) context.Context { return a.given.Attach(ctx) }
func (a customAdmission) Leave()                                     { a.given.Leave() }

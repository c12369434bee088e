package router

import "context"

// A Route leads to the holders of keys. Calls and forwarded HTTP requests both follow it. Its methods
// are called concurrently, and do not block.
type Route interface {
	// Enter admits a request if this node holds the key. Otherwise it returns nil, and reports whether
	// the key is being handed over.
	Enter(key string) (a Admission, draining bool)
	// Group is the same for keys that always have the same holder.
	Group(key string) int
	// Likely returns the node that probably holds the key, or "".
	Likely(key string) string
	// Candidates returns the nodes that may hold the key or know its holder, the most likely first.
	Candidates(key string) []string
	// Served records that the node holds the key.
	Served(key, node string)
	// Changed returns a channel that is closed when a holder may have changed.
	Changed() <-chan struct{}
}

// A Hold is the part of node.Hold that requests need.
type Hold interface {
	// Check returns nil while the hold is valid.
	Check() error
	// Done returns a channel that is closed when the hold is lost or its handover begins.
	Done() <-chan struct{}
	// Context returns a context that ends with parent, or when Done is closed.
	Context(parent context.Context) context.Context
}

// An Admission lets one request run under a hold. A handover waits until Leave is called.
type Admission interface {
	Hold
	// Lost returns a context that ends when the hold does.
	Lost() context.Context
	// Attach returns a context from which a handler can get the hold.
	Attach(context.Context) context.Context
	Leave()
}

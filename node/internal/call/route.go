package call

import "context"

// A Route finds the holders of a target's keys. Its methods are called concurrently. Only Join may
// block.
type Route interface {
	// Enter admits a call if this node holds the key. Otherwise it returns nil, and reports whether
	// the key is being handed over.
	Enter(key string) (h Hold, draining bool)
	// Group returns the number of the shard or partition with which the key moves.
	Group(key string) int
	// Shard returns the number of the shard that decides who holds the key, or 0 if it is not known.
	Shard(key string) int
	// Likely returns the node that probably holds the key, or "".
	Likely(key string) string
	// Candidates returns the nodes that may hold the key or know its holder.
	Candidates(key string) []string
	// Served records that the node holds the key.
	Served(key, node string)
	// Changed returns a channel that is closed when a holder may have changed.
	Changed() <-chan struct{}
	// Join asks for keys to be placed on this node, until leave is called.
	Join() (leave func(), err error)
	// Life ends when the target is closed.
	Life() context.Context
}

// A Hold lets one call run. A handover waits until Leave is called.
type Hold interface {
	// Check returns nil while the hold is valid.
	Check() error
	// Done returns a channel that is closed when the hold is lost or its handover begins.
	Done() <-chan struct{}
	// Lost returns a context that ends when the hold does.
	Lost() context.Context
	// Value returns the values of the handler's context.
	Value(key any) any
	Leave()
}

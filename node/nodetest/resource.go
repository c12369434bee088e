package nodetest

import (
	"fmt"
	"sync"

	"github.com/oarlock/oarlock/node"
)

// A Resource is a fake external system that checks fencing tokens, like a database row with a token
// column. It accepts a write only if it has seen no larger token. It is safe for concurrent use.
type Resource struct {
	mu       sync.Mutex // guards the fields below
	high     node.Token
	value    string
	accepted int
	refused  int
}

// Resource returns a new, empty Resource.
func (c *Cluster) Resource() *Resource { return &Resource{} }

// Write stores value under token t. If t is 0 or a larger token has written before, Write changes
// nothing and returns an error that wraps node.ErrFenced.
func (r *Resource) Write(t node.Token, value string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t < r.high || t == 0 {
		r.refused++
		return fmt.Errorf("write with token %d after %d: %w", t, r.high, node.ErrFenced)
	}
	r.high, r.value = t, value
	r.accepted++
	return nil
}

// Value returns the last accepted value.
func (r *Resource) Value() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.value
}

// Counts returns the numbers of accepted and refused writes.
func (r *Resource) Counts() (accepted, refused int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.accepted, r.refused
}

package raftnet

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// Announce tells a node that the replicas here have started, so that it reconnects without waiting
// for its backoff. It blocks for one dial, and reports whether the node answered.
//
// An announcement is a connection that is closed right after the hello, which older versions ignore.
func (f *Factory) Announce(ctx context.Context, node string) bool {
	n := f.net.Load()
	if n == nil {
		return false
	}
	c, _, err := n.dial(ctx, transport.Raft, node)
	if err == nil {
		n.drop(c)
	}
	return err == nil
}

// announced makes broken connections redial, and calls Config.Announced once node is reached.
func (n *Net) announced(node string) {
	n.mu.Lock()
	if n.redial != nil {
		close(n.redial)
		n.redial = nil
	}
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(n.ctx, n.f.c.allow(firstDial))
	defer cancel()
	for wait := time.Millisecond; !n.f.Reaches(node) && ctx.Err() == nil; wait += wait / 2 {
		pause(ctx, wait)
	}
	if n.f.c.Announced != nil {
		n.f.c.Announced()
	}
}

// nextAnnouncement returns a channel that is closed when any node next announces itself.
func (n *Net) nextAnnouncement() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.redial == nil {
		n.redial = make(chan struct{})
	}
	return n.redial
}

// awaitRedial waits for d, until announced is closed, or until the conn is closed.
func (c *conn) awaitRedial(d time.Duration, announced <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-announced:
	case <-c.ctx.Done():
	}
}

package mesh

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	// flushTimeout is how long a replica that closes waits for its peers.
	flushTimeout       = 2 * time.Second
	memberPollInterval = 50 * time.Millisecond
)

// Sync exchanges the state with every member that seems to be running.
func (r *Replica) Sync(ctx context.Context) error {
	if err := r.Err(); err != nil {
		return err
	}
	if err := r.awaitMembers(ctx); err != nil {
		return err
	}
	_, err := r.withAll(func(c *conversation) error { return c.sync(ctx) })
	return err
}

// awaitMembers waits until the node sees another member, or has no reason to expect one. A restarted
// node knows its cluster before gossip has met anyone.
func (r *Replica) awaitMembers(ctx context.Context) error {
	for began := time.Now(); ; time.Sleep(memberPollInterval) {
		// Ask waits until the node has a cluster, and fails once the node has closed.
		if _, err := r.node.Ask(ctx, r.node.ID(), r.topic, nil); err != nil {
			return err
		}
		status := r.node.Status()
		for _, s := range status.SeedErrors {
			status.Problems = append(status.Problems, s.Addr+": "+s.Err)
		}
		switch {
		case len(status.Problems) == 0 || slices.ContainsFunc(status.Members, r.seemsReachable):
			return nil
		case ctx.Err() != nil:
			return syncx.Cause(ctx)
		case time.Since(began) > bridge.Allow(r.node, requestTimeout):
			return fmt.Errorf("this node sees no other node: %s", status.Problems[0])
		}
	}
}

// flush sends the peers what they lack, including the entries of other writers.
func (r *Replica) flush(ctx context.Context) {
	timeout := bridge.Allow(r.node, flushTimeout)
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/4) // The node still has to hand its shards over.
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if ctx.Err() != nil || len(r.digest()) == 0 {
		return
	}
	// Once one peer has a copy, silent peers get only a moment. Peers that answer get the whole time,
	// because the first one may be stopping too.
	greeting, skipSilent := context.WithCancel(ctx)
	defer skipSilent()
	reached, err := r.withAll(func(c *conversation) error {
		theirs, err := c.peerDigest(greeting, false)
		if err == nil {
			err = c.pushMissing(ctx, theirs)
		}
		if err == nil {
			time.AfterFunc(timeout/10, skipSilent)
		}
		return err
	})
	incomplete := err != nil && (reached == 0 || ctx.Err() != nil)
	if incomplete && !errors.Is(err, node.ErrClosed) {
		r.node.Logger().Warn("closing a CRDT before its peers have all of it: writes may be lost", "name", r.topic, "err", err)
	}
}

// withAll calls fn concurrently for the members that seem to be running, and counts the successes.
// A member that has not opened the value, or was replaced, is neither a success nor a failure.
func (r *Replica) withAll(fn func(*conversation) error) (reached int, err error) {
	results, started := make(chan error), 0
	for m := range r.node.Members() {
		if r.seemsReachable(m) {
			started++
			go func() { results <- fn(&conversation{Replica: r, peer: m.ID}) }() // Stops with its requests.
		}
	}
	for range started {
		if result := <-results; result == nil {
			reached++
		} else if !isAbsent(result) && !errors.Is(result, bridge.ErrReplaced) {
			err = errors.Join(err, result)
		}
	}
	return reached, err
}

func (r *Replica) seemsReachable(m node.Member) bool {
	isPeer := m.ID != r.node.ID() && m.Addr != r.node.Addr()
	return isPeer && (seemsUp(m) || r.peers.answers(m.ID))
}

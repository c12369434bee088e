package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Time limits of the /startupz probe.
const (
	// The time limit for an answer. A probe that gives up earlier gets no reason.
	startupTime = 10 * time.Second
	// For this long, every shard must have an owner. After that, a shard without quorum must not
	// keep this node from serving the others.
	startupOwned = 5 * time.Minute
	// For this long, or twice Config.ReplaceAfter if that is longer, all replicas must be in place.
	startupWhole = time.Hour
	// By this time the node knows which nodes its peers consider absent.
	startupHeard = 15 * time.Second
)

// started returns nil once the next node of a rollout may be restarted.
func (n *Node) started(ctx context.Context) error {
	ctx, end, err := n.begin(ctx, false)
	if err != nil {
		return err
	}
	defer end()
	ctx, cancel := context.WithTimeout(ctx, startupTime)
	defer cancel()
	if n.age() < startupOwned {
		err = n.Ready(ctx)
	} else {
		err = n.reaches(ctx)
	}
	if err != nil {
		return err
	}
	return n.whole(ctx)
}

// reaches returns nil if the owner of any shard answers. Otherwise this node may be partitioned.
func (n *Node) reaches(ctx context.Context) error {
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var asked sync.WaitGroup
	defer asked.Wait()
	defer cancel()
	answers := make(chan error, len(cl.groups))
	for _, g := range cl.groups {
		asked.Go(func() { // Stops when any shard has answered or ctx ends.
			_, _, err := g.owner(ctx)
			answers <- err
		})
	}
	for range cl.groups {
		if err = <-answers; err == nil {
			return nil
		}
	}
	return err
}

// whole returns nil once all replicas have been in place at some time since this node started with
// an empty directory. Otherwise a rollout that gives each node a new disk would stop the next node
// while this one is still empty, and a majority of the old disks would be lost. An ephemeral node
// repeats the check on every call.
func (n *Node) whole(ctx context.Context) error {
	if n.c.NoReplicas || !n.c.Ephemeral && !n.founding.fresh() {
		return nil
	}
	if n.age() > max(startupWhole, 2*n.c.ReplaceAfter) {
		return n.founding.settle()
	}
	if n.age() < startupHeard {
		return errors.New("the node came with an empty directory a moment ago")
	}
	for _, g := range n.cluster.Load().groups {
		for _, r := range g.replicas() {
			if !n.alive(r.GetNode()) {
				return fmt.Errorf("shard %d: the replica of node %s, which is away, was not made anew yet", g.id, r.GetNode())
			}
		}
	}
	moves, err := n.Plan(ctx)
	if err != nil {
		return err
	}
	if len(moves) > 0 {
		return errors.New("replicas are being moved")
	}
	return n.founding.settle()
}

// fresh reports whether the directory is new and the replication check has never passed in it.
func (f *founding) fresh() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.n.home.id.New
}

// settle records that the directory is no longer new.
func (f *founding) settle() error {
	return f.store(func(h *home) bool {
		was := h.id.New
		h.id.New = false
		return was
	})
}

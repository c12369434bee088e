package pool

import (
	"context"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/call"
)

// CallTarget makes a Pool a target for package node/call.
func (p *Pool) CallTarget() *node.CallTarget {
	if p == nil {
		return nil
	}
	return (*node.CallTarget)(p.calls)
}

// partitionCalls is the call.Route that leads to the holders of partitions.
type partitionCalls struct{ router }

func (r partitionCalls) Enter(key string) (h call.Hold, draining bool) {
	part, ok := r.Held(key)
	if !ok {
		_, draining = r.moving.Load(partitionOf(xxhash.Sum64String(key), r.Partitions()))
		return nil, draining
	}
	if !part.enter() {
		return nil, part.Check() == nil
	}
	return partitionCall{part}, false
}

func (r partitionCalls) Shard(key string) int     { return r.Pool.Shard(key).ID() }
func (r partitionCalls) Likely(key string) string { return r.view.Load().assignee(r.PartitionOf(key)) }
func (r partitionCalls) Served(string, string)    {}
func (r partitionCalls) Life() context.Context    { return r.life }

func (r partitionCalls) Join() (leave func(), err error) {
	ctx, cancel := context.WithTimeoutCause(r.life, r.n.DrainTimeout()+4*r.courtesy(),
		fmt.Errorf("%w: this node is leaving the pool, and its callbacks are still running", node.ErrConflict))
	defer cancel()
	t := &task{ctx: ctx}
	w, err := r.join(t)
	if err != nil {
		return nil, fmt.Errorf("pool %q: %w", r.name, err)
	}
	remove := sync.OnceFunc(func() { w.remove(t) })
	stop := context.AfterFunc(r.life, remove) // Runs at most once.
	return func() {
		stop()
		remove()
	}, nil
}

// partitionCall is the call.Hold of a call under a partition.
type partitionCall struct{ *Partition }

func (c partitionCall) Lost() context.Context { return c.lock.Context(context.Background()) }
func (c partitionCall) Leave()                { c.leave() }

func (c partitionCall) Value(key any) any {
	if key == (partitionKey{}) {
		return c.Partition
	}
	return nil
}

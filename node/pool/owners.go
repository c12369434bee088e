package pool

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// An Owner is the worker to which the plan assigns a partition. It is a hint for routing: the worker
// may not hold the partition yet, or any more. A zero Member means that there is no such worker.
type Owner struct {
	Partition int
	Of        int // the pool's number of partitions
	Member    node.Member
}

// OwnerOf returns the owner of a key's partition, as far as this node knows. It uses no network,
// but its cost grows with the cluster. To route many requests, keep the results of WatchOwners.
func (p *Pool) OwnerOf(key string) Owner {
	v := p.view.Load()
	index := partitionOf(xxhash.Sum64String(key), v.Partitions).index
	members, _ := p.members(v)
	return Owner{index, v.Partitions, members[v.owner(index)]}
}

// WatchOwners yields the owner of each partition, and then each change of owner. After a doubling it
// yields all partitions again. When ctx ends or the pool is closed, it yields that error last.
//
// Changes between two iterations are coalesced, and the latest owner is never lost. If gossip does
// not know an owner's address yet, the owner is yielded again once it does.
func (p *Pool) WatchOwners(ctx context.Context) iter.Seq2[Owner, error] {
	type seen struct{ id, addr string }
	return func(yield func(Owner, error) bool) {
		bound, cancel := p.bind(ctx)
		defer cancel(nil)
		var last []seen
		for bound.Err() == nil {
			changed, v := p.viewChanged.Next(), p.view.Load()
			members, incomplete := p.members(v)
			all := len(last) != v.Partitions
			if all {
				last = make([]seen, v.Partitions)
			}
			for index := range last {
				m := members[v.owner(index)]
				if now := (seen{m.ID, m.Addr}); all || now != last[index] {
					last[index] = now
					if !yield(Owner{index, v.Partitions, m}, nil) {
						return
					}
				}
			}
			if incomplete {
				syncx.Sleep(bound, retryInterval)
			} else {
				_ = syncx.Await(bound, changed)
			}
		}
		yield(Owner{}, fmt.Errorf("watch the owners of pool %q: %w", p.name, cmp.Or(syncx.Cause(ctx), context.Cause(bound))))
	}
}

// members returns the registered workers by UUID, and whether gossip lacks any of them.
func (p *Pool) members(v *view) (members map[string]node.Member, incomplete bool) {
	members = make(map[string]node.Member, len(v.workers))
	for m := range p.n.Members() {
		if _, ok := v.workers[m.ID]; ok {
			members[m.ID] = m
		}
	}
	for id, r := range v.workers {
		if _, ok := members[id]; !ok {
			members[id], incomplete = node.Member{ID: id, Name: r.Name, Zone: r.Zone}, true
		}
	}
	return members, incomplete
}

// owner returns the partition's assignee if that worker is registered. No planner updates the plan
// once the last worker is gone.
func (v *view) owner(index int) string {
	id := v.assignee(index)
	if _, ok := v.workers[id]; !ok {
		return ""
	}
	return id
}

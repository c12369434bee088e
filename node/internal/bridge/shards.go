package bridge

import (
	"cmp"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A shardedNode is a *node.Node, whose shards have the type S.
type shardedNode[S any] interface {
	Shards() func(yield func(S) bool)
	ShardAt(id int) S
}

// CollectShards calls list for all user shards concurrently. It returns all results and the first error.
func CollectShards[S, R any](n shardedNode[S], list func(S) ([]R, error)) ([]R, error) {
	shards := slices.Collect(n.Shards())
	if len(shards) == 0 { // Reading shard 1 waits until the node has joined a cluster and knows its shards.
		shards = append(shards, n.ShardAt(1))
	}
	found, errs := syncx.TryMap(shards, list)
	if len(slices.Collect(n.Shards())) > len(shards) {
		return CollectShards(n, list)
	}
	return slices.Concat(found...), cmp.Or(errs...)
}

package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// Names returns the names of the cluster's pools, sorted. If some shards do not answer, it returns
// the names from the others together with the error of one of them, such as node.ErrNoQuorum.
func Names(ctx context.Context, n *node.Node) ([]string, error) {
	if n == nil {
		return nil, fmt.Errorf("list pools: %w: the node is nil", node.ErrInvalid)
	}
	all, err := bridge.CollectShards(n, func(s *node.Shard) ([]string, error) { return namesIn(ctx, s) })
	slices.Sort(all)
	if err != nil {
		return all, fmt.Errorf("list pools: %w", err)
	}
	return all, nil
}

func namesIn(ctx context.Context, shard *node.Shard) (names []string, err error) {
	listing, err := shard.List(ctx, indexPrefix, &node.ListOptions{KeysOnly: true})
	if err != nil {
		return nil, err
	}
	for record, err := range listing.All() {
		if err != nil {
			return names, err
		}
		names = append(names, strings.TrimPrefix(record.Key, indexPrefix))
	}
	return names, nil
}

// PlannerOf returns the UUID of the worker that leads the named pool's planner, or "" if there is
// none. It waits for the pool's shard until ctx ends.
func PlannerOf(ctx context.Context, n *node.Node, name string) (string, error) {
	err := validate(n, name)
	if err == nil {
		for leader, observeErr := range n.Shard(name).Observe(ctx, keyspaceOf(name).key(plannerElection)) {
			err = observeErr
			if err == nil {
				return leader.Member.ID, nil
			}
			break
		}
	}
	return "", fmt.Errorf("find the planner of pool %.200q: %w", name, err)
}

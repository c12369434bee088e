package discovery

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
)

// Services returns the instances of every service, by name and sorted by address. It reads every
// shard, and fails with node.ErrNoQuorum if one does not answer. To follow a service, use [Watch].
func Services(ctx context.Context, n *node.Node) (map[string][]Instance, error) {
	if err := validateNode(n); err != nil {
		return nil, fmt.Errorf("list services: %w", err)
	}
	tables, err := (&handler{node: n}).readAll(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("list services: %w", err)
	}
	all := make(map[string][]Instance, len(tables))
	for name, t := range tables {
		all[name] = t.instances()
	}
	return all, nil
}

package roster

import (
	"context"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// StopHooks make a worker give up its work when its node stops or is drained.
type StopHooks struct {
	// HandOver should leave only if [AnyStays], because the last workers serve until Shutdown.
	HandOver func(context.Context) error
	Shutdown func(context.Context) error
	// CheckDrained returns nil once the worker has no work.
	CheckDrained func() error
}

// Install adds the hooks to a node until remove is called. It fails if the node is already stopping.
func (h StopHooks) Install(n *node.Node) (remove func(), err error) {
	removeShutdown, err := n.OnShutdown(h.Shutdown)
	if err != nil {
		return nil, err
	}
	removeHandOver, err := bridge.OnHandOver(n, h.HandOver)
	if err != nil {
		removeShutdown()
		return nil, err
	}
	removeDrainCheck := n.AddDrainCheck(h.CheckDrained)
	return func() {
		removeDrainCheck()
		removeHandOver()
		removeShutdown()
	}, nil
}

// AnyStays reports whether a worker with an active registration confirms that its node is not stopping.
// The keys of workers are the UUIDs of nodes.
func AnyStays[R any](ctx context.Context, n *node.Node, workers map[string]R, active func(R) bool) bool {
	var ids []string
	for id, r := range workers {
		if active(r) {
			ids = append(ids, id)
		}
	}
	return bridge.Departure(n).AnyStays(ctx, ids)
}

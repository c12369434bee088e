package pool

import (
	"context"
	"errors"
	"strings"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// This file serves only pools with workers of older releases.

// othersFollowTiers returns false if some worker is known to run release 0.2.0. As the planner, that
// worker would give this one its partitions back.
func (w *worker) othersFollowTiers(ctx context.Context, in assign.Input) bool {
	err := w.askSurpluses(ctx, in.Workers)
	return err == nil || !strings.Contains(err.Error(), errors.ErrUnsupported.Error()) // Ask returns only the text.
}

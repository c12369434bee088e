package node

import (
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// ForgetPlan discards the bootstrap plan stored in dir, so that the node can bootstrap or join
// another cluster. The node must not be running.
//
// Use it when a node named in the plan was permanently lost before it stored the plan. Such a plan
// can never complete, and [Status.Pending] shows it. Call ForgetPlan only in that case, on each of
// the remaining nodes.
//
// It returns [ErrInvalid] if dir has no plan or already belongs to a cluster; a directory never
// leaves its cluster. It returns [ErrDirLocked] while the node is running.
func ForgetPlan(dir string) error {
	e, err := env.System()
	if err != nil {
		return fmt.Errorf("forget plan: %w", err)
	}
	return errors.Join(datadir.ForgetPlan(e, dir), e.Clock.Close())
}

package task

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// unattendedInterval is the time between two checks of a node that does not run a set.
const unattendedInterval = 10 * time.Second

// watchUnattended warns of a set whose keys wait because no node calls Run, until the node stops. All
// other warnings come from the nodes that run the set.
func (s *localSet) watchUnattended() {
	ctx := base.InBackground(s.rt.Ctx)
	warning := s.finding(finding.TaskUnattended, "no node runs task set %q, so its keys wait", s.name).Advise("call Run")
	for attended := time.Now(); syncx.Sleep(ctx, unattendedInterval); {
		switch {
		case !s.isUnattended(ctx):
			attended = time.Now()
			s.rt.Findings.Clear(s.name, finding.TaskUnattended)
		case time.Since(attended) >= stallTime:
			s.rt.Findings.Set(s.name, warning)
		}
	}
}

// isUnattended returns false in an outage, which the node reports itself.
func (s *localSet) isUnattended(ctx context.Context) bool {
	if s.running.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.n.RequestTimeout())
	defer cancel()
	return s.store.IsUnattended(ctx)
}

func (s *localSet) demand(ctx context.Context) taskstore.Demand {
	ctx, cancel := context.WithTimeout(ctx, s.n.RequestTimeout())
	defer cancel()
	return s.store.Demand(ctx)
}

package task

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// unattendedInterval is the time between two checks of a node that does not run a set.
const unattendedInterval = 10 * time.Second

// watchUnattended warns of a set whose keys wait because no node calls Run, until the node stops. All
// other warnings come from the nodes that run the set.
func (s *localSet) watchUnattended() {
	ctx := base.InBackground(s.rt.Ctx)
	warning := fmt.Sprintf("no node runs task set %q, so its keys wait: call Run", s.name)
	for attended := time.Now(); syncx.Sleep(ctx, unattendedInterval); {
		switch {
		case !s.isUnattended(ctx):
			attended = time.Now()
			s.rt.Failures.SetWarning(s.workOf(warning), "")
		case time.Since(attended) >= stallTime:
			s.rt.Failures.SetWarning(s.workOf(warning), warning)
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
	// Every call of Run campaigns in this election.
	for leader, err := range s.n.Shard(keyspace.TaskSets).Observe(ctx, keyspace.TaskSets+s.name) {
		return err == nil && leader.Token == 0 && s.hasRunnableKey(ctx)
	}
	return false
}

func (s *localSet) hasRunnableKey(ctx context.Context) bool {
	for shard := range s.n.Shards() {
		for stored, err := range s.store.List(ctx, shard) {
			if err == nil && !stored.Paused {
				return true
			}
		}
	}
	return false
}

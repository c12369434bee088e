package task

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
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
	// Every call of Run campaigns in this election.
	for leader, err := range s.n.Shard(keyspace.TaskSets).Observe(ctx, keyspace.TaskSets+s.name) {
		if err != nil || leader.Token != 0 {
			return false
		}
		runnable, _ := s.findKeys(ctx)
		return runnable
	}
	return false
}

// isPaused reports whether the set has keys, and all of them are paused. Such a set needs no worker.
func (s *localSet) isPaused(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, s.n.RequestTimeout())
	defer cancel()
	runnable, paused := s.findKeys(ctx)
	return paused && !runnable
}

// findKeys reads the keys up to the first that is not paused, and reports which sorts it has seen.
func (s *localSet) findKeys(ctx context.Context) (runnable, paused bool) {
	for shard := range s.n.Shards() {
		for stored, err := range s.store.List(ctx, shard) {
			if err == nil && !stored.Paused {
				return true, paused
			}
			paused = paused || err == nil
		}
		if s.store.HasWakeToRun(ctx, shard) {
			return true, paused
		}
	}
	return false, paused
}

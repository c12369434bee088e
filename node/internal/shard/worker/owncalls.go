package worker

import (
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxOwnNames limits the answer of each shard's owner. A program with more names makes them from its data.
const maxOwnNames = 64

// OwnCalls names the program's calls of Own. It returns nil until some call has run for base.RolloutStepTime, because a
// process may be slow to make its other calls.
func (reg *Registry) OwnCalls() *wire.OwnCalls {
	calls := reg.programCalls()
	isSteady := func(w *worker) bool { return reg.rt.Clock.Fast()-w.began >= base.RolloutStepTime }
	if !slices.ContainsFunc(calls, isSteady) {
		return nil
	}
	steady := reg.endedNames()
	for _, w := range calls {
		if !work.HasVerdicts(w.ctx) { // A loop reports the shards that it does not serve as late.
			steady[w.name] = steady[w.name] || isSteady(w)
		}
	}
	if len(steady) > maxOwnNames {
		return nil
	}
	names := &wire.OwnCalls{}
	for name, isSteady := range steady {
		if isSteady {
			names.Steady = append(names.Steady, []byte(name))
		} else {
			names.Recent = append(names.Recent, []byte(name))
		}
	}
	return names
}

// endedNames returns a map with the value false for each name whose call has ended within base.RolloutStepTime.
func (reg *Registry) endedNames() map[string]bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.pruneEndedLocked()
	names := map[string]bool{}
	for name := range reg.ended {
		names[name] = false
	}
	return names
}

func (reg *Registry) pruneEndedLocked() {
	now := reg.rt.Clock.Fast()
	maps.DeleteFunc(reg.ended, func(_ string, at time.Duration) bool { return now-at >= base.RolloutStepTime })
}

package task

import (
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// A restart applies to every supervisor of its key that is older than the restart's revision. A node
// learns of a restart in these ways, often more than once:
//
//   - The mirror's watch reports that the set's marker names the key.
//   - A mirror that has fallen behind the history lists the restart records.
//   - An overdue run watches its key's restart record, because its node may have no mirror any more.

// applyMarker carries out the restart that the marker names, if any.
func (m *mirror) applyMarker(marker node.Record) {
	if len(marker.Value) > 0 {
		m.restart(taskstore.Restart{Key: string(marker.Value), Latest: marker.Mod})
	}
}

// applyStoredRestarts carries out the restarts that a listing has hidden.
func (m *mirror) applyStoredRestarts(ctx context.Context) error {
	for restart, err := range m.runner.store.Restarts(ctx, m.shard) {
		if err != nil {
			return err
		}
		m.restart(restart)
	}
	return nil
}

// restart passes a restart to whatever this node has of the key.
func (m *mirror) restart(restart taskstore.Restart) {
	if r := m.runner.leftovers.of(restart.Key); r != nil { // Its own mirror may have ended.
		r.supervisor.restart(restart)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastRestart = max(m.lastRestart, restart.Latest)
	for _, h := range slices.Concat(m.bucketOfLocked(restart.Key).holders, slices.Collect(maps.Keys(m.draining))) {
		if s := h.supervisors[restart.Key]; s != nil {
			s.restart(restart)
		}
	}
}

// followRestarts passes the restarts of the key to the supervisor, until stop is called.
func (s *supervisor) followRestarts() (stop func()) {
	runner := s.holder.runner
	ctx, stop := context.WithCancel(runner.rt.Ctx)
	runner.rt.Tasks.Go(func() { // Stops with ctx.
		_ = runner.retry(ctx, "watch for a restart", func(ctx context.Context) error {
			return runner.store.WatchRestarts(ctx, s.key, s.restart)
		})
	})
	return stop
}

// restart retires the supervisor, and fences a run that was already stopping once that run is overdue.
// Each restart counts once, so that it does not fence the run that it has stopped.
func (s *supervisor) restart(restart taskstore.Restart) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, revision := range []node.Revision{restart.Previous, restart.Latest} {
		if revision <= s.revision {
			continue
		}
		s.revision = revision
		if r := s.current; r != nil && r.stop != nil {
			r.stop.fence.Fire()
		}
		s.retireLocked(ErrRestarted)
	}
}

package task

import (
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/bridge"
)

// counters are those of bridge.TaskStats.
type counters struct{ restarts, moves, failedStops atomic.Uint64 }

func (s *localSet) stats() bridge.TaskStats {
	return bridge.TaskStats{
		Set: s.name, States: s.count().States,
		Restarts: s.counters.restarts.Load(), Moves: s.counters.moves.Load(), FailedStops: s.counters.failedStops.Load(),
	}
}

// count counts this node's tasks. Held leaves out the paused keys and the leftovers.
func (s *localSet) count() bridge.TaskAnswer {
	a := bridge.TaskAnswer{States: map[string]int{}}
	for _, h := range s.allHolders() {
		for _, supervisor := range h.allSupervisors() {
			a.Held++
			a.States[supervisor.report().State]++
			if supervisor.demand != nil {
				a.OnDemand++
			}
		}
		a.States[bridge.TaskPaused] += h.countPaused()
	}
	a.States[bridge.TaskStopping] += len(s.leftovers.keys())
	return a
}

func (h *holder) countPaused() (count int) {
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	for key := range h.bucket.records {
		if h.reportsPauseLocked(key) {
			count++
		}
	}
	return count
}

// reportsPauseLocked reports whether a key is paused, and this holder is the one to say so.
func (h *holder) reportsPauseLocked(key string) bool {
	if h.supervisors[key] != nil || !h.recordLocked(key).Paused || !h.keys.contains(key) {
		return false
	}
	at := h.runner.placer.locate(key)
	return at == here || at == unassignedHere
}

// report describes a key, without its failures. The state is empty if the key is not on this node.
func (s *localSet) report(key string) bridge.TaskReport {
	if r := s.leftovers.of(key); r != nil {
		return r.supervisor.report()
	}
	h := s.holderOf(key)
	if h == nil || h.hold.Check() != nil {
		return bridge.TaskReport{}
	}
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	if supervisor := h.supervisors[key]; supervisor != nil {
		return supervisor.report()
	}
	if h.reportsPauseLocked(key) {
		return bridge.TaskReport{State: bridge.TaskPaused}
	}
	return bridge.TaskReport{}
}

func (s *supervisor) report() bridge.TaskReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	report := bridge.TaskReport{State: s.stateLocked(), OnDemand: s.demand != nil}
	if s.current != nil {
		report.Token = uint64(s.current.token)
	}
	return report
}

func (s *supervisor) stateLocked() string {
	switch r := s.current; {
	case s.retired:
		return bridge.TaskStopping
	case r == nil, !r.called:
		return bridge.TaskWaiting
	case r.stop != nil:
		return bridge.TaskRetrying
	case r.returnedLocked():
		return bridge.TaskFinished
	}
	return bridge.TaskRunning
}

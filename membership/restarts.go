package membership

import "time"

// Parameters for Member.Shaky.
const (
	stableUptime      = time.Hour   // a process that lasts this long resets the crash count
	minUptime         = time.Minute // a process that leaves sooner counts like a crash
	toleratedRestarts = 2           // consecutive crashes that are tolerated
	shakyBackoff      = time.Minute // time as shaky after the next crash; doubles with each further one
	maxShakyDoublings = 5           // maximum number of doublings
)

// A restartHistory counts the recent restarts of a member that this node has seen. A process that
// runs for stableUptime resets both counts.
type restartHistory struct {
	since      time.Time // when the current process was first seen
	crashes    int       // earlier processes that crashed before stableUptime
	earlyExits int       // consecutive earlier processes that left before minUptime
}

func (t *table) age(id string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil {
		return time.Since(e.restarts.since)
	}
	return 0
}

// recordRestart notes that a new process has started. left means that the previous one left
// gracefully.
func (h *restartHistory) recordRestart(now time.Time, left bool) {
	if now.Sub(h.since) >= stableUptime {
		h.crashes = 0
	} else if !left {
		h.crashes++
	}
	// A rolling restart stops a node once, whereas a restart loop disturbs as much as a crash loop.
	if now.Sub(h.since) >= minUptime {
		h.earlyExits = 0
	} else if left {
		h.earlyExits++
	}
	h.since = now
}

// shaky reports whether the current process is likely to end soon, like the previous ones.
func (h *restartHistory) shaky(now time.Time) bool {
	restarts := h.crashes + h.earlyExits
	return restarts > toleratedRestarts && now.Sub(h.since) < shakyBackoff<<min(restarts-toleratedRestarts-1, maxShakyDoublings)
}

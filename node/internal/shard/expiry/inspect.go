package expiry

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// RetainedJobs returns how many completed jobs wait to be forgotten. It is for tests.
func (t *Timers) RetainedJobs() int {
	t.jobs.mu.Lock()
	defer t.jobs.mu.Unlock()
	return len(t.jobs.due.h)
}

// ForceLoggedRenewals makes the next renewal of every session go through the log. It is for tests.
func (t *Timers) ForceLoggedRenewals() {
	t.sessions.mu.Lock()
	defer t.sessions.mu.Unlock()
	for _, s := range t.sessions.m {
		s.Hot = false
	}
}

// HoldStart returns when the MaxHold timer of a grant started, or zero if there is no timer.
func (t *Timers) HoldStart(token fsm.Token) time.Duration {
	t.holds.mu.Lock()
	defer t.holds.mu.Unlock()
	for k, x := range t.holds.m {
		if k.token == token && !k.grace {
			return x.start
		}
	}
	return 0
}

// TTLStart returns when the TTL timer of a record started, or zero if there is no timer.
func (t *Timers) TTLStart(key string) time.Duration {
	t.ttls.mu.Lock()
	defer t.ttls.mu.Unlock()
	if x := t.ttls.m[key]; x != nil {
		return x.since
	}
	return 0
}

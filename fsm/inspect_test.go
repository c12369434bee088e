package fsm

import (
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Only tests read the state in these ways.

// Lock returns the state of the lock with that kind and name. It returns false if the lock has no
// holder, no waiter and no lock-delay.
func (m *Machine) Lock(kind fsmpb.Lock_Kind, name []byte) (LockState, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l := m.state.locks[lockKey{kind, string(name)}]
	if l == nil {
		return LockState{}, false
	}
	return l.view(), true
}

// Holds returns the locks that a session holds or waits for, in the order of the operations that
// requested them. Each LockState has only the session's own Claimant, in Holders or in Waiters. A
// request for several names appears once, under its first name.
func (m *Machine) Holds(id Token) []LockState {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state.sessions[id]
	if s == nil {
		return nil
	}
	var views []LockState
	for _, c := range s.claimants {
		l := c.locks[0]
		v := LockState{Kind: l.key.kind, Name: l.key.name, Permits: l.permits}
		if c.token != 0 {
			v.Holders = []Claimant{c.view()}
		} else {
			v.Waiters = []Claimant{c.view()}
		}
		views = append(views, v)
	}
	return views
}

// Passed returns a lower bound on the time for which the shard has had an owner. It is the sum of
// the PassTime operations in the log, and stops growing once the shard has a [Timeline].
func (m *Machine) Passed() time.Duration {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.passed
}

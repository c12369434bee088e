package session

import (
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// Oldest returns the ages of the oldest lock or permit, and of the oldest run of a job. It
// leaves out the locks of the library's packages, which are held for as long as a worker runs.
func (m *Manager) Oldest(now time.Duration) (lock, run time.Duration) {
	for _, s := range m.live() {
		s.mu.Lock()
		for g := range s.holds {
			switch g.kind {
			case fsmpb.Lock_LOCK:
				if !keyspace.Reserved(g.name) {
					lock = max(lock, now-g.since)
				}
			case fsmpb.Lock_JOB:
				run = max(run, now-g.since)
			}
		}
		s.mu.Unlock()
	}
	return lock, run
}

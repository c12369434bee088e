package waiters

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// GrantedAt returns the recorded time of an operation's grant, or zero. It is for tests.
func (tab *Table) GrantedAt(session fsm.Token, seq uint64) time.Duration {
	return tab.ages.since(waitKey{session, seq}, true, 0)
}

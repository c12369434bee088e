package sweep

import (
	"errors"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base/finding"
)

// minStuckLimit lets the other keys go on beside a fair number of keys whose calls never return.
const minStuckLimit = 100

const (
	stuckWarning = "loop %q starts no calls, because at least %d calls ignore the end of their contexts and are still running"
	stuckAdvice  = "pass the context to whatever they wait for"
)

var (
	errStuck        = errors.New("a call has ignored the end of its context, and is still running")
	errTooManyStuck = errors.New("too many calls have ignored the end of their contexts, and are still running")
)

// stuckCalls are the calls that were left behind. Each of them may hold memory and a connection, so no call begins
// while there are too many. The type is safe for concurrent use.
type stuckCalls struct {
	warnings *warnings
	loop     string
	limit    int

	mu    sync.Mutex // guards the fields below
	byID  map[callID]int
	count int
}

// A callID identifies the calls that must not overlap.
type callID struct {
	key       string
	isListing bool
}

func (s *stuckCalls) init(l Loop, w *warnings) {
	s.warnings = w
	s.loop = l.Name
	s.limit = max(minStuckLimit, l.Concurrency)
	s.byID = map[callID]int{}
}

// admit returns why a call must not begin, or nil.
func (s *stuckCalls) admit(c call) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.count > 0 && slices.ContainsFunc(c.keys, func(key string) bool { return s.byID[callID{key, c.isListing}] > 0 }):
		return errStuck
	case s.count >= s.limit:
		return errTooManyStuck
	default:
		return nil
	}
}

// change adds 1 for a call that is left behind, and -1 when that call returns.
func (s *stuckCalls) change(c call, by int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count += by
	for _, key := range c.keys {
		id := callID{key, c.isListing}
		s.byID[id] += by
		if s.byID[id] == 0 {
			delete(s.byID, id)
		}
	}
	s.warnings.setIf(s.count >= s.limit, finding.LoopStuck, stuckAdvice, stuckWarning, s.loop, s.limit)
}

package ratelimit

import (
	"sync"
	"sync/atomic"
)

// maxCountedNames limits the limiters that have counters of their own. Later limiters share the
// counters of the empty name.
const maxCountedNames = 100

// An outcome is how a call of Allow or Wait ended.
type outcome int

const (
	allowed outcome = iota
	refused
	fallbackAllowed
	fallbackRefused
	noOwner
	tooManyKeys
	canceled
	outcomes // the number of outcomes
)

func (o outcome) String() string {
	return [outcomes]string{"allowed", "refused", "fallback_allowed", "fallback_refused", "no_owner", "too_many_keys", "canceled"}[o]
}

type callCounts [outcomes]atomic.Uint64

type counters struct {
	mu     sync.Mutex // guards byName
	byName map[string]*callCounts
}

func (c *counters) of(name string) *callCounts {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName == nil {
		c.byName = map[string]*callCounts{}
	}
	if c.byName[name] == nil && len(c.byName) >= maxCountedNames {
		name = ""
	}
	if c.byName[name] == nil {
		c.byName[name] = new(callCounts)
	}
	return c.byName[name]
}

// A CallCount is the number of a limiter's calls on this node that had one outcome.
type CallCount struct {
	Limiter, Outcome string
	Count            uint64
}

// Calls returns the counts of every limiter and outcome, in no particular order.
func (s *Service) Calls() (all []CallCount) {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	for name, counts := range s.counters.byName {
		for o := range outcomes {
			all = append(all, CallCount{name, o.String(), counts[o].Load()})
		}
	}
	return all
}

// Buckets returns the number of buckets that this node holds as an owner or a possible successor.
func (s *Service) Buckets() (count int) {
	for _, sh := range s.allShards() {
		count += sh.store.size()
	}
	return count
}

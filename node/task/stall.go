package task

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/finding"
)

// stallTime is how long keys may wait without any progress before Health warns of them. Work that keeps
// failing is reported after the same time.
const stallTime = 30 * time.Second

// stalls has a stall for each cause that can keep keys from starting or moving on this node.
type stalls struct{ place, demand, prepare, claim, formerRun, gate stall }

func newStalls(s *localSet) *stalls {
	return &stalls{
		place:     stall{set: s, code: finding.TaskStalled, cause: "all places of MaxStarting are taken by tasks that have not started: a task must call Serve or Started"},
		demand:    stall{set: s, code: finding.TaskStalled, cause: "they were woken, and all places of MaxOnDemand are taken: raise it, or lower IdleTimeout"},
		prepare:   stall{set: s, code: finding.TaskStalled, cause: "Prepare has not returned"},
		claim:     stall{set: s, code: finding.TaskUnreachable, cause: "this node cannot reach their shards, or the shard with the set's plan"},
		formerRun: stall{set: s, code: finding.TaskBlocked, cause: "their earlier runs have not returned, or their locks cannot be acquired"},
		gate:      stall{set: s, code: finding.TaskStalled, cause: "tasks of another placement still run in their shard"},
	}
}

// A stall follows the waits that have one cause. It warns while there are such waits, and none has
// succeeded for stallTime. A long queue that advances is therefore no stall.
type stall struct {
	set   *localSet
	code  finding.Code // depends on the alert that covers the cause
	cause string

	mu     sync.Mutex // guards the fields below
	waits  int
	since  time.Time   // of the last progress, or of the first wait
	timer  *time.Timer // nil before the first wait
	warned bool
}

// begin notes a wait until end is called. The wait has succeeded unless ctx has ended by then.
func (s *stall) begin(ctx context.Context) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits++
	if s.timer == nil {
		s.timer = time.AfterFunc(stallTime, s.warn)
	}
	if s.waits == 1 {
		s.resetLocked()
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.waits--
		if s.waits == 0 || ctx.Err() == nil {
			s.resetLocked()
		}
	}
}

func (s *stall) resetLocked() {
	if s.warned {
		s.set.rt.Findings.Clear(s.owner(), s.code)
	}
	s.since, s.warned = time.Now(), false
	if s.waits == 0 {
		s.timer.Stop()
	} else {
		s.timer.Reset(stallTime)
	}
}

// owner tells the stall's finding from those of other sets and causes.
func (s *stall) owner() string { return s.set.name + "/" + s.cause }

func (s *stall) warn() {
	s.mu.Lock()
	due := time.Since(s.since) >= stallTime // A reset may have come too late for the timer.
	if due {
		s.warned = true
		f := s.set.finding(s.code, "keys of task set %q cannot start or move, because %s", s.set.name, s.cause)
		s.set.rt.Findings.Set(s.owner(), f)
	}
	s.mu.Unlock()
	if due {
		s.set.log.Warn("keys of a task set cannot start or move", "cause", s.cause)
	}
}

package disk

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
)

// ErrStalled is the reason why a node with a stalled disk claims no shards and transfers its
// leaderships.
var ErrStalled = errors.New("the disk is stalled")

// stallChecks is the number of disk checks per StallTimeout.
const stallChecks = 10

// A stallDetector distinguishes a hung disk from a process that was paused, for example by SIGSTOP
// or CPU starvation. A process that resumes also finds a write that began long ago and whose end
// has not been recorded yet.
type stallDetector struct {
	// limit is how long a write may take. The disk is checked several times within it.
	limit         time.Duration
	lastCheck     time.Time // time of the last check
	lastLateCheck time.Time // time of the last check that ran late
	stalled       bool      // result of the last check
}

func newStallDetector(limit time.Duration) *stallDetector {
	return &stallDetector{limit: limit, lastCheck: time.Now()}
}

// check reports whether the disk is stalled, given how long its oldest pending write has taken.
// After a check that ran late, no new stall is reported for the length of the limit.
func (w *stallDetector) check(now time.Time, took time.Duration) bool {
	if now.Sub(w.lastCheck) > w.limit/2 {
		w.lastLateCheck = now
	}
	w.lastCheck = now
	w.stalled = took > w.limit && (w.stalled || now.Sub(w.lastLateCheck) > w.limit)
	return w.stalled
}

// oldestWriteAge returns how long the oldest write in progress has waited for the disk.
func (s *Store) oldestWriteAge() time.Duration {
	age := s.dir.OldestWriteAge()
	if s.Guard != nil {
		age = max(age, s.Guard.Waits())
	}
	return age
}

// Stalled reports whether a write or sync has hung for longer than the stall timeout, or the store is
// Exhausted.
func (s *Store) Stalled() bool { return s.stalled.Load() }

// Slow reports whether a write or sync in progress has taken more than half an election timeout.
func (s *Store) Slow() bool { return s.oldestWriteAge() > s.rt.Timing().Election/2 }

// WatchStalls calls onChange when the disk stalls and when it recovers, until ctx ends.
//
// A disk that hangs causes no errors. Raft can confirm a leader without the disk, so the node would
// keep shards in which nothing can be written. The monitor therefore works in memory only.
func (s *Store) WatchStalls(ctx context.Context, onChange func(stalled bool)) {
	t := env.NewBeat(s.rt.Clock, s.rt.Config.StallTimeout/stallChecks)
	defer t.Stop()
	detector := newStallDetector(s.rt.Config.StallTimeout)
	var warned time.Time
	for t.Wait(ctx) {
		took := s.oldestWriteAge()
		if took > s.rt.Timing().Election/2 && time.Since(warned) > time.Minute {
			warned = time.Now()
			s.rt.Log.Warn("disk is slow", "took", took)
		}
		detector.limit = s.rt.Timing().Stall
		stalled := detector.check(time.Now(), took) || s.Exhausted()
		if s.stalled.Swap(stalled) == stalled {
			continue
		}
		switch {
		case stalled && s.Exhausted():
			s.rt.Log.Error("the damaged database takes no more writes: restart the node")
		case stalled:
			s.rt.Stats.DiskStalls.Add(1)
			s.rt.Log.Error("disk is stalled: this node owns no shards until the disk recovers", "took", took)
		default:
			s.rt.Log.Warn("disk has recovered")
		}
		onChange(stalled)
	}
}

// RunUnlessStalled runs f and returns its error. If any use of the disk hangs meanwhile, it returns
// stalled and leaves f running.
func (s *Store) RunUnlessStalled(f func() error) (stalled bool, err error) {
	oldestUse := func() time.Duration { return 0 }
	if s.Guard != nil {
		oldestUse = s.Guard.Uses().Watch()
	}
	done := make(chan error, 1)
	go func() { done <- f() }() // Stops when f returns.
	t := time.NewTicker(s.rt.Config.StallTimeout / stallChecks)
	defer t.Stop()
	detector := newStallDetector(s.rt.Config.StallTimeout)
	for {
		select {
		case err := <-done:
			return false, err
		case <-t.C:
		}
		if detector.check(time.Now(), max(s.oldestWriteAge(), oldestUse())) {
			return true, nil
		}
	}
}

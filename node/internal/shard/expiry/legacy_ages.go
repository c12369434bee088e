package expiry

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// This file serves shards below base.TimeMarksFormat, which have no timeline. Their owners log the age
// of each record at every quarter of its TTL and before a handover, and log a sum of elapsed time for
// the jobs. Each owner counts the age of the history from its own start.
//
// The timeline's ages are added to the logged ones. Whoever logs an age therefore reads the clock
// first, and then checks that the marker is not active, so that the age precedes the first mark.

const (
	minRecordedAge = time.Second // smallest age that is worth a log entry
	// The number of records per entry before a handover. The entry must stay small, because it does
	// not wait for replication capacity.
	agesPerEntry = 512
	// elapsedTimeInterval is how often an owner adds to the shard's elapsed time while any job
	// depends on it.
	elapsedTimeInterval    = fsm.MaxPass / 2
	revisionSampleInterval = time.Hour // granularity of the history's age limit
)

// awaitFormat waits until the shard has reached base.TimeMarksFormat, logs the ages that only this owner
// knows, and activates the marker. It returns early if ctx ends.
func (k *timeMarker) awaitFormat(ctx context.Context) {
	for k.owner.Machine().Version() < base.TimeMarksFormat {
		select {
		case <-k.wake:
		case <-ctx.Done():
			return
		}
	}
	k.ttls.logAges(ctx, math.MaxInt)
	k.active.Store(true)
	k.timerStarted()
}

// ageAt returns the record's age according to the slowest clock within the assumed drift. Counting
// the owner's full elapsed time could expire the record too early.
func (x *ttlTimer) ageAt(now time.Duration) time.Duration { return x.age + (now-x.since)/100*99 }

// markAgeRecorded marks the record's current age as recorded, or about to be.
func (x *ttlTimer) markAgeRecorded(now time.Duration) { x.age, x.since = x.ageAt(now), now }

// nextCheck returns when the timer next needs attention.
func (x *ttlTimer) nextCheck() time.Duration {
	return min(x.expiresAt(), x.since+max(x.length/4, minRecordedAge))
}

// recordAges commits the ages of records. A failure only makes the records live longer under the
// next owner.
func (t *ttlTimers) recordAges(ctx context.Context, aged []*fsmpb.RecordRef) {
	for more := len(aged) > 0; more; {
		res, err := t.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_AgeRecords{AgeRecords: &fsmpb.AgeRecords{Records: aged}}})
		more = err == nil && res.GetMore()
		if more {
			// Skip the finished records, which would otherwise be read again with their values.
			aged = aged[res.GetNumber():]
		}
	}
}

// logAges records the ages of a limited number of records. Records with the largest unrecorded
// fraction of their TTL come first.
func (t *ttlTimers) logAges(ctx context.Context, limit int) {
	now := t.rt.Clock.Now()
	if t.marker.active.Load() {
		return
	}
	all := t.unrecorded(now)
	for batch := range slices.Chunk(all[:min(len(all), limit)], agesPerEntry) {
		t.recordAges(ctx, t.refs(batch, now))
		if ctx.Err() != nil {
			return
		}
	}
}

// refs returns references to the records with their current ages, and marks those ages as recorded.
func (t *ttlTimers) refs(timers []ttlTimer, now time.Duration) []*fsmpb.RecordRef {
	t.mu.Lock()
	defer t.mu.Unlock()
	aged := make([]*fsmpb.RecordRef, len(timers))
	for i, x := range timers {
		aged[i] = &fsmpb.RecordRef{Key: []byte(x.key), Mod: uint64(x.mod), Age: int64(x.ageAt(now))}
		if y := t.m[x.key]; y != nil && y.mod == x.mod {
			y.markAgeRecorded(now)
		}
	}
	return aged
}

// unrecorded returns copies of the timers whose age is worth recording, ordered by the unrecorded
// fraction of the TTL, largest first.
func (t *ttlTimers) unrecorded(now time.Duration) []ttlTimer {
	t.mu.Lock()
	all := make([]ttlTimer, 0, len(t.m))
	for _, x := range t.m {
		if now-x.since >= minRecordedAge {
			all = append(all, *x)
		}
	}
	t.mu.Unlock()
	part := func(x ttlTimer) float64 { return float64(now-x.since) / float64(x.length) }
	slices.SortFunc(all, func(a, b ttlTimer) int { return cmp.Compare(part(b), part(a)) })
	return all
}

// elapsedTime is the part of an ownership that has yet to be logged for the jobs.
type elapsedTime struct {
	counting bool // some job depends on the elapsed time
	since    time.Duration
}

// logElapsedIfDue logs the elapsed time at its interval, and returns when that is next due.
func (k *jobRetention) logElapsedIfDue(ctx context.Context, e *elapsedTime, now time.Duration) time.Duration {
	switch {
	case k.marker.active.Load() || !k.hasPending():
		e.counting = false
		return syncx.Never
	case !e.counting:
		e.counting, e.since = true, now
	case now-e.since >= elapsedTimeInterval:
		k.logElapsed(ctx, now-e.since)
		// Read the clock after the wait in the queue. A job that completed during that wait must not
		// be aged by it.
		e.since = k.rt.Clock.Now()
	}
	return e.since + elapsedTimeInterval
}

// logElapsed adds d to the shard's elapsed time. The outcome does not matter, because uncounted
// time only makes records last longer.
func (k *jobRetention) logElapsed(ctx context.Context, d time.Duration) {
	after := k.owner.Machine().Passed()
	op := &fsmpb.PassTime{Time: int64(min(d, fsm.MaxPass)), After: int64(after)}
	_, _ = k.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_PassTime{PassTime: op}})
}

// revisionSamples is an owner's samples of the shard's revision over time. The age of a change is
// measured by this owner's clock since boot, never by wall clocks, which may be stepped. So a
// change of owner makes history last longer than configured, never shorter.
type revisionSamples []revisionSample

// revisionSample is the shard's revision at a time since boot.
type revisionSample struct {
	at   time.Duration
	last fsm.Revision
}

// sample samples the revision last once an hour. It returns the newest revision that is known to
// exceed the age limit, or 0 if there is none.
func (p *revisionSamples) sample(now time.Duration, last fsm.Revision) (old fsm.Revision) {
	marks := *p
	if n := len(marks); n == 0 || now-marks[n-1].at >= revisionSampleInterval {
		marks = append(marks, revisionSample{now, last})
	}
	for len(marks) > 1 && now-marks[1].at > base.MaxHistoryAge {
		marks = marks[1:]
	}
	*p = marks
	if now-marks[0].at > base.MaxHistoryAge {
		return marks[0].last
	}
	return 0
}

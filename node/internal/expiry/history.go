package expiry

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	trimTick               = 10 * time.Second
	maxHistoryAge          = 7 * 24 * time.Hour // older changes are compacted away
	revisionSampleInterval = time.Hour          // granularity of that age limit
	// The history may exceed Config.History by a tenth, so that it is not compacted constantly.
	trimSlackDivisor       = 10
	lowSpaceHistoryDivisor = 10 // A tenth of Config.History is kept while a disk is nearly full.
)

// trimLoop compacts the record history to Config.History revisions and 7 days, until ctx ends with
// the ownership.
//
// It keeps less while the shard rejects writes for lack of space. All replicas have the same
// history, so their disks fill up together, and nothing else would free space.
func (t *Timers) trimLoop(ctx context.Context) {
	timer := time.NewTicker(trimTick)
	defer timer.Stop()
	samples := revisionSamples{}
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		keep := t.rt.Config.History
		if t.owner.LowSpace() {
			keep = max(keep/lowSpaceHistoryDivisor, base.MinHistory)
		}
		m := t.owner.Machine()
		old := samples.sample(t.rt.Clock.Now(), m.Revision())
		if to := trimTo(m.Oldest(), m.Revision(), old, fsm.Revision(keep)); to > m.Oldest() {
			_, _ = t.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Compact{Compact: &fsmpb.Compact{Oldest: uint64(to)}}})
		}
	}
}

// trimTo returns the oldest revision to retain out of those from oldest to last. It retains about
// keep revisions, and none up to and including old.
func trimTo(oldest, last, old, keep fsm.Revision) fsm.Revision {
	to := max(oldest, old+1)
	if last+1-oldest > keep+keep/trimSlackDivisor {
		to = max(to, last+1-keep)
	}
	return to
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
	for len(marks) > 1 && now-marks[1].at > maxHistoryAge {
		marks = marks[1:]
	}
	*p = marks
	if now-marks[0].at > maxHistoryAge {
		return marks[0].last
	}
	return 0
}

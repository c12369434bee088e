package node

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

const (
	trimTick = 10 * time.Second
	trimAge  = 7 * 24 * time.Hour // older changes are compacted away
	trimMark = time.Hour          // granularity of that age limit
	// The history may exceed Config.History by a tenth, so that it is not compacted constantly.
	trimBehind = 10
	trimLow    = 10 // A tenth of Config.History is kept while a disk is nearly full.
)

// trimLoop compacts the record history to Config.History revisions and 7 days, until ctx ends with
// the ownership.
//
// It keeps less while the shard rejects writes for lack of space. All replicas have the same
// history, so their disks fill up together, and nothing else would free space.
func (o *ownership) trimLoop(ctx context.Context) {
	t := time.NewTicker(trimTick)
	defer t.Stop()
	past := past{}
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		keep := o.l.g.n.c.History
		if o.l.g.lacksSpace() {
			keep = max(keep/trimLow, minHistory)
		}
		m := o.l.machine.Load()
		old := past.note(o.l.now(), m.Revision())
		if to := trimTo(m.Oldest(), m.Revision(), old, Revision(keep)); to > m.Oldest() {
			_, _ = o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Compact{Compact: &fsmpb.Compact{Oldest: uint64(to)}}})
		}
	}
}

// trimTo returns the oldest revision to retain out of those from oldest to last. It retains about
// keep revisions, and none up to and including old.
func trimTo(oldest, last, old, keep Revision) Revision {
	to := max(oldest, old+1)
	if last+1-oldest > keep+keep/trimBehind {
		to = max(to, last+1-keep)
	}
	return to
}

// past is an owner's samples of the shard's revision over time. The age of a change is measured by
// this owner's clock since boot, never by wall clocks, which may be stepped. So a change of owner
// makes history last longer than configured, never shorter.
type past []mark

// mark is the shard's revision at a time since boot.
type mark struct {
	at   time.Duration
	last Revision
}

// note samples the revision last once an hour. It returns the newest revision that is known to
// exceed the age limit, or 0 if there is none.
func (p *past) note(now time.Duration, last Revision) (old Revision) {
	marks := *p
	if n := len(marks); n == 0 || now-marks[n-1].at >= trimMark {
		marks = append(marks, mark{now, last})
	}
	for len(marks) > 1 && now-marks[1].at > trimAge {
		marks = marks[1:]
	}
	*p = marks
	if now-marks[0].at > trimAge {
		return marks[0].last
	}
	return 0
}

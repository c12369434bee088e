package expiry

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
)

// An owner reports the revisions that it saw more than 7 days ago. Revisions from before the
// ownership count from its start.
func TestRevisionSamples_Sample(t *testing.T) {
	var p revisionSamples
	const day = 24 * time.Hour
	for _, x := range []struct {
		now  time.Duration
		last fsm.Revision
		old  fsm.Revision
	}{
		{0, 100, 0}, {10 * time.Second, 150, 0}, {time.Hour, 200, 0}, {3 * day, 300, 0}, {7 * day, 400, 0}, {7*day + 1, 400, 100},
		{7*day + time.Hour, 400, 100}, {7*day + time.Hour + 1, 400, 200}, {9 * day, 500, 200}, {11 * day, 600, 300}, {30 * day, 600, 600},
	} {
		if old := p.sample(x.now, x.last); old != x.old {
			t.Errorf("at %v: older than 7 days are those up to %d, want %d", x.now, old, x.old)
		}
	}
	p = nil
	if p.sample(0, 1) != 0 {
		t.Error("a new owner knows of old changes")
	}
	for now := time.Duration(0); now < 60*day; now += trimTick {
		p.sample(now, 1)
	}
	if most := int(base.MaxHistoryAge/revisionSampleInterval) + 2; len(p) > most {
		t.Errorf("an owner remembers %d marks, want %d at most", len(p), most)
	}
}

// History is bounded by age and by count, with a slack of one tenth.
func TestTrimTo(t *testing.T) {
	for _, x := range []struct{ oldest, last, old, keep, want fsm.Revision }{
		{1, 0, 0, 100, 1}, {1, 110, 0, 100, 1}, {1, 111, 0, 100, 12}, {1, 50, 20, 100, 21}, {1, 200, 20, 100, 101}, {1, 200, 150, 100, 151},
		{40, 50, 20, 100, 40}, {1, 50, 50, 100, 51},
	} {
		if got := trimTo(x.oldest, x.last, x.old, x.keep); got != x.want {
			t.Errorf("of %d to %d, old up to %d, %d to keep: from %d on, want %d", x.oldest, x.last, x.old, x.keep, got, x.want)
		}
	}
}

// The history is trimmed to its limit in bytes once it exceeds that by a tenth. A revision that is
// larger than the limit stays until newer changes fill the limit, even if its parts arrive late.
func TestHistorySize_TrimTo(t *testing.T) {
	const limit = 6400
	h := historySize{limit: limit}
	rev := fsm.Revision(0)
	write := func(n int) {
		for range n {
			rev++
			h.add(rev, 100)
		}
	}
	expect := func(step string, oldest fsm.Revision, limit int64, want fsm.Revision) {
		t.Helper()
		if got := h.trimTo(oldest, limit); got != want {
			t.Errorf("%s: got revision %d, want %d", step, got, want)
		}
	}
	write(70)
	expect("within the slack", 1, limit, 1)
	write(1)
	expect("beyond the slack", 1, limit, 8)
	expect("after the compaction", 8, limit, 8)
	write(3)
	for range 10 {
		h.add(72, limit)
	}
	expect("large revision", 8, limit, 72)
	write(62)
	expect("large revision has been followed", 72, limit, 73)
	expect("low space", 73, limit/10, 130)
	if len(h.spans) != 64 {
		t.Errorf("got %d spans, want the 64 that are retained", len(h.spans))
	}
}

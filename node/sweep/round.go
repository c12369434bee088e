package sweep

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// isListing reports whether the latest round has keys left to start.
func (r *run) isListing() bool { return r.pos.Round != r.pos.Listed }

// untilRound returns the time until the next round is due.
func (r *run) untilRound() time.Duration {
	// If a release changes Offset from 2 h to 3 h, the night that has been served must not be served again.
	earliest := loops.Time(r.pos.Round).Add(r.Every / 2)
	if r.pos.Round == 0 || r.isInFuture() {
		return 0
	}
	return r.due(earliest).Add(r.Every).Sub(r.clock.now())
}

// isInFuture reports whether the latest round is further ahead than differences between healthy clocks explain.
func (r *run) isInFuture() bool {
	return loops.Time(r.pos.Round).Sub(r.clock.now()) > max(r.Every, clockLife)
}

func (r *run) beginRound() {
	if r.isInFuture() { // Waiting for that round could stop the loop for years.
		r.pos.Future = max(r.pos.Future, r.pos.Round)
		r.pos.Listed = 0
		r.pos.Finished = 0
		r.await()
		r.pending.drop(func(*pendingKey) bool { return true })
	}
	now := r.clock.now()
	r.pos.Round = r.due(now).UnixNano()
	r.pos.Began = now.UnixNano()
	r.pos.Skipped = 0
	r.workedInRound = false
	r.misplaced = false
	r.pausedUntil = time.Time{}
	r.noteChange()
	r.noteProgress()
}

// turnPage lists the round's next keys, or ends the listing.
func (r *run) turnPage(ctx context.Context) {
	hasAll := r.Keys != nil && r.pageStart != "" // Keys returns a single page.
	if !hasAll {
		page, ok := r.list(ctx, r.after, r.pageStart)
		if !ok {
			return
		}
		r.page = page
	}
	if len(r.page) > 0 {
		r.pageStart = r.page[0]
		return
	}
	r.page = nil
	r.pageStart = ""
	r.after = ""
	r.pos.Listed = r.pos.Round
	r.pending.drop(func(k *pendingKey) bool { return k.latest != r.pos.Round }) // These keys are no longer listed.
	r.warnOfDuration(r.isOverlong())
	r.noteChange()
	r.noteProgress()
}

// isOverlong reports whether the round has been listing keys for too long, although they succeed.
func (r *run) isOverlong() bool {
	took := r.clock.now().Sub(loops.Time(r.pos.Began))
	return took > max(r.Every, base.FailingTime) && r.evidence == works && !r.listingFails
}

func (r *run) warnOfDuration(isOverlong bool) {
	r.warnIf(isOverlong, "duration", "the rounds of loop %q last longer than %v: raise Concurrency or Every", r.Name, r.Every)
}

// noteProgress finishes the rounds that wait for no key, and updates the warnings.
func (r *run) noteProgress() {
	if finishable := r.pending.finishable(r.pos.Listed); finishable > r.pos.Finished {
		r.pos.Finished = finishable
		r.warnIf(r.misplaced, "misplaced", misplacedWarning, r.Name)
		r.noteChange()
		if r.Every > saveTime { // More frequent rounds are not worth a write each.
			r.saveAt = time.Now()
		}
		if r.Every >= time.Hour {
			r.log.Info("a loop has finished a round", "round", loops.Time(finishable), "failing", len(r.pending.byName)+int(r.pos.Skipped))
		}
	}
	r.warnIf(r.pos.Skipped > 0, "skipped",
		"loop %q has more failing keys than it can retry, so some of them wait for the next round: the log names them", r.Name)
	r.warnIf(r.pos.Future > r.pos.Round, "future",
		"loop %q has run a round of the future, because clocks were ahead: reset the rounds that your rows store, and rename the loop", r.Name)
}

package sweep

import (
	"slices"

	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

// This file has how a run keeps its looppb.Progress. That message is only for operators, and decides nothing.

// maxPasses is how many passes a position of a loop with Every remembers.
const maxPasses = 10

// countKeys notes the size of the round, once the listing has its last page. That page is empty with Page, and has all
// remaining keys in order with Keys.
func (r *run) countKeys() {
	keys := r.ledger.cursor.done + len(r.listing.page)
	for _, d := range r.ledger.debtors {
		if _, isAhead := slices.BinarySearch(r.listing.page, d.key); !isAhead && d.latestRound() == r.pos.Round {
			keys++
		}
	}
	r.progress.Keys = int64(keys)
	r.progress.Counted = r.pos.Round
}

// noteListing takes the result of the round's latest listing.
func (r *run) noteListing(res result) {
	text := ""
	if res.err != nil {
		text = cutError(res.err, maxStoredError)
	}
	if text != string(r.progress.ListingError) {
		r.pos.noteChange()
	}
	r.progress.ListingError = []byte(text)
	r.progress.ListingWaits = res.later() > 0
}

// notePassBegun forgets a pass that the new pass has overtaken, because its counts are incomplete.
func (r *run) notePassBegun(o opening) {
	if r.rounds.keepsDebts() { // The control record has the history.
		return
	}
	pass := &looppb.Round{Round: o.round, Began: r.worker.clock.now().UnixNano()}
	if o.isRepeat {
		pass.Triggered = r.pos.Triggered
	}
	ended := slices.DeleteFunc(r.progress.Passes, func(p *looppb.Round) bool { return p.Ended == 0 })
	r.progress.Passes = append(ended[max(len(ended)+1-maxPasses, 0):], pass)
}

// notePassEnded does nothing until each key of the open pass has succeeded or is failing.
func (r *run) notePassEnded() {
	if r.pos.isListing() { // This is true for most keys.
		return
	}
	if pass := loops.OpenPass(r.progress); pass != nil && r.ledger.tally.mayFinish() >= pass.Round {
		pass.Ended = r.worker.clock.now().UnixNano()
		pass.Done = int64(r.ledger.cursor.done)
		pass.Failing = int64(r.ledger.tally.failing)
		r.pos.noteChange()
	}
}

// clearCounts prepares the progress of a doubled partition for its second half.
func clearCounts(p *looppb.Progress) {
	if p == nil {
		return
	}
	p.Keys = 0
	for _, pass := range p.Passes {
		pass.Done = 0
		pass.Failing = 0
	}
}

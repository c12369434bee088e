package check

import (
	"slices"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// entitySums checks that no call or alarm of an entity was lost or applied twice, and that no holder
// changed an entity after its successor had seen it.
func entitySums(h history.Events, r *Result) {
	badClocks := h.Of(history.BadClock)
	for _, calls := range h.Of(history.EntityAdd, history.EntityRead).ByName() {
		answered, ledgers := succeeded(calls), ledgers{}
		r.Checked += len(answered)
		for _, e := range answered {
			l, err := history.ParseLedger(e.Value)
			ledgers[e] = l
			if err != nil || l.Doubled > 0 || l.Armed != l.Rung+l.Pending {
				r.failf(e.Start, "%v has a doubled call, or a lost or doubled alarm", e)
			}
		}
		ledgers.checkNoExcess(calls, r)
		ledgers.checkNoLoss(answered, badClocks, r)
		ledgers.checkWriters(answered, r)
	}
}

// ledgers has the result of each call that succeeded.
type ledgers map[*history.Event]history.Ledger

// checkNoExcess compares each sum with the adds that had begun and may have taken effect.
func (ls ledgers) checkNoExcess(calls history.Events, r *Result) {
	adds := slices.DeleteFunc(sortedBy(calls.Of(history.EntityAdd), start), func(e *history.Event) bool { return e.Outcome == history.Failed })
	begun := 0
	for _, e := range sortedBy(succeeded(calls), end) {
		for begun < len(adds) && adds[begun].Start <= e.End {
			begun++
		}
		if ls[e].Adds > begun {
			r.failf(e.Start, "%v, but only %d adds can have taken effect", e, begun)
		}
	}
}

// checkNoLoss requires each call to see what earlier calls saw, and each add to reach a new sum.
func (ls ledgers) checkNoLoss(answered, badClocks history.Events, r *Result) {
	var seen history.Ledger
	ended, reached := sortedBy(answered, end), map[int]bool{}
	for _, e := range sortedBy(answered, start) {
		for ; ended[0].End < e.Start; ended = ended[1:] { // The loop stops at e at the latest.
			seen.Adds, seen.Rung = max(seen.Adds, ls[ended[0]].Adds), max(seen.Rung, ls[ended[0]].Rung)
		}
		l, isAdd := ls[e], e.Kind == history.EntityAdd
		if !isAdd && during(badClocks, e.Start, e.End) {
			continue // An owner with a wrong clock may serve stale reads.
		}
		if l.Adds < seen.Adds || l.Rung < seen.Rung || isAdd && (l.Adds == seen.Adds || reached[l.Adds]) {
			r.failf(e.Start, "%v has lost a change that another call saw", e)
		}
		reached[l.Adds] = reached[l.Adds] || isAdd
	}
}

// checkWriters requires each change to have at least the token under which an earlier state was seen.
func (ls ledgers) checkWriters(answered history.Events, r *Result) {
	ordered := sortedBy(answered, func(e *history.Event) int { return ls[e].Changes() })
	earlier, highest := ordered, uint64(0)
	for _, e := range ordered {
		for ; ls[earlier[0]].Changes() < ls[e].Changes(); earlier = earlier[1:] {
			highest = max(highest, earlier[0].Token)
		}
		if ls[e].Writer < highest {
			r.failf(e.Start, "%v, but an earlier state was seen under token %d", e, highest)
		}
	}
}

// bankSums checks that no message between entities was lost, doubled or reordered.
func bankSums(h history.Events, r *Result) {
	for _, e := range h.Of(history.BankAudit) {
		r.Checked++
		if e.Value != (history.Audit{}).String() {
			r.failf(e.Start, "%v shows a lost, doubled or reordered transfer", e)
		}
	}
}

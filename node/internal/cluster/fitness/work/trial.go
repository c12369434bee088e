package work

import (
	"cmp"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// trials is the timing of an unfit node's trials.
type trials struct {
	rest            time.Duration // before the next trial
	patience        time.Duration // how long the keys of a trial may fail, if above peerPatience
	impossibleSince time.Time     // zero if the latest survey has allowed a trial
}

// allow gives later trials the time that moved keys have needed to work again. A key that cannot reconnect
// for a while after a stop would otherwise fail each trial, and then work on the peer.
func (t *trials) allow(needed time.Duration) { t.patience = min(max(t.patience, needed), minWait) }

func (j *judge) beginRest(now time.Time) {
	j.enter(resting, now)
	j.trials.rest = syncx.Backoff(j.trials.rest, minRest, maxRest)
}

// rest begins a trial when it is due. Trials are frequent while more keys fail on the peers than before,
// because those keys may need this node's capacity.
func (j *judge) rest(e evidence) {
	pause := j.trials.rest
	if _, onAll := j.baseline.growth(e.peers); onAll > 0 {
		pause = minRest
	}
	if e.now.Sub(j.entered) >= pause {
		j.beginTrial(e)
	}
}

// beginTrial asks for a unit that works on a peer. If that stays impossible, the node must get its units
// without a trial.
func (j *judge) beginTrial(e evidence) {
	switch offers := e.peers.offers(); {
	case e.keys.most(key.fails) && e.peers.some(report.isWitness): // These keys serve as well.
		j.beginComparison(e)
	case len(offers) > 0:
		j.enter(trying, e.now, j.chooseTrial(offers))
	default:
		j.trials.impossibleSince = cmp.Or(j.trials.impossibleSince, e.now)
		if e.now.Sub(j.trials.impossibleSince) >= noTrialTime {
			j.undo(e.now, trialImpossible)
		}
	}
}

// chooseTrial returns the cheapest offer. After an undo, new runs may be failing on every node. The node then
// prefers to risk a unit that it gave, which would be down without the move too.
func (j *judge) chooseTrial(offers []uint64) uint64 {
	if i := slices.IndexFunc(offers, j.given.has); i >= 0 && j.wait > 0 {
		return offers[i]
	}
	return offers[0]
}

// try ends a trial that fails or does not come about. The keys of a failed trial are compared again,
// because new runs may have begun to fail everywhere.
func (j *judge) try(e evidence) {
	waited := e.now.Sub(j.entered)
	overdue := len(e.keys) == 0 && waited >= moveTime
	switch {
	case e.keys.most(func(k key) bool { return k.failsFor(max(peerPatience, j.trials.patience)) }):
		j.beginComparison(e)
	case overdue && !slices.Contains(e.peers.offers(), j.wanted[0]):
		j.beginTrial(e)
	case overdue && waited >= noTrialTime, waited >= maxRest:
		j.undo(e.now, trialImpossible)
	}
}

// retry keeps the unit until the next move is allowed. The unit may be bad or gone, so the node tries another
// sooner if it has no keys, or if the peers may need the node.
func (j *judge) retry(e evidence) {
	_, growth := j.baseline.growth(e.peers)
	urgent := growth > 0 || len(e.keys) == 0
	if e.now.After(j.nextMove) || urgent && e.now.Sub(j.entered) >= minWait {
		j.beginRest(e.now)
	}
}

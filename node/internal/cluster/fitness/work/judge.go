package work

import (
	"cmp"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

const (
	// patience is how long most keys must keep failing beside a witness. A shared outage reaches the nodes
	// at different times, and ends at different times.
	patience = 8 * time.Second
	// A moved key must fail for peerPatience to count as failing on a peer too, and the keys of a trial for
	// trialPatience. A first run may fail merely because the former run has only just ended.
	peerPatience  = 5 * time.Second
	trialPatience = time.Second
	// moveTime is how long keys may be on no node before they are taken to be deleted, paused or idle.
	moveTime = 30 * time.Second
	// The pause before a trial doubles between these bounds. It begins anew after maxRest without a suspicion.
	minRest = 30 * time.Second
	maxRest = 8 * time.Minute
	// noTrialTime is how long a trial must be impossible before the node is fit without a trial. The peers
	// also have no keys while a quorum is lost.
	noTrialTime = 90 * time.Second
	// gossipTime is how long planners may take to hear that the node is fit.
	gossipTime = 3 * time.Second
	// fewKeys is how many failing keys can be all that a node has by mere chance.
	fewKeys = 2
	// maxFollowed limits the moved keys whose fate decides, and maxUnits the units in one message.
	maxFollowed = 64
	maxUnits    = 512
)

// A phase is a step of the rule. In every phase but normal, the node gets no units for balance.
type phase uint8

const (
	// normal: the node takes its share.
	normal phase = iota
	// comparing: most keys have kept failing here beside a witness. They move to peers, and their fate there
	// decides whether the node is unfit.
	comparing
	// holding: the keys fail on the peers too. Perhaps only new runs fail, so that every move would stop a
	// working key. Nothing moves until new runs work somewhere.
	holding
	// resting: the node waits for its next trial.
	resting
	// trying: the node has asked for one unit that works on a peer.
	trying
	// recovering: the node is fit again, and keeps the unit of its trial until gossip has spread that.
	recovering
)

// evidence is the input of one step.
type evidence struct {
	now   time.Time
	keys  keys
	peers survey
	// lasting counts the lasting runs in each local unit, in all sets of the group. A move would stop them.
	lasting map[uint64]int
}

// A judge applies the rule to one set. It has no clock, network or goroutine, and never changes the
// elements of its slices, so it may be copied.
type judge struct {
	phase   phase
	entered time.Time
	unfit   bool
	// blameless means that the node has had only a few keys, which fail on other nodes too.
	blameless bool

	witnessed time.Time     // since when most keys fail beside a witness, or zero
	suspected time.Time     // when the latest comparison began
	many      bool          // more than a few keys were failing at first
	proof     time.Duration // how long a run must last, judging by those that failed here
	followed  []uint64      // the keys of the latest comparison
	bad       []uint64      // keys that fail on other nodes too
	refused   assign.Units

	rest    time.Duration
	trial   []uint64  // one unit or none
	noTrial time.Time // since when a trial is impossible, or zero
}

// restriction returns what the node asks of owners and planners.
func (j *judge) restriction() assign.Restriction {
	return assign.Restriction{Closed: j.phase != normal, Unfit: j.unfit, Refused: j.refused, Trial: assign.UnitsOf(j.trial...)}
}

// idle reports whether nothing can change before the next failure.
func (j *judge) idle() bool { return j.phase == normal && len(j.bad) == 0 && j.witnessed.IsZero() }

// needsPeers reports whether the next step needs a survey.
func (j *judge) needsPeers(now time.Time, local keys) bool {
	if j.phase == resting {
		return now.Sub(j.entered) >= j.rest
	}
	return !j.idle() || local.most(key.fails)
}

// question returns what the next survey must find out.
func (j *judge) question(now time.Time) question {
	q := question{Keys: slices.Concat(j.followed, j.bad), Proof: j.proof, Trial: j.trial}
	q.WantsOffers = j.phase == resting || j.phase == trying
	if j.phase == holding {
		q.NewWithin = now.Sub(j.entered)
	}
	return q
}

func (j *judge) step(e evidence) {
	switch {
	case j.phase == normal:
		j.forgetRepaired(e)
		j.watch(e)
	case j.phase == recovering:
		if e.now.Sub(j.entered) >= gossipTime {
			j.acquit(e.now)
		}
	case j.worksAgain(e.keys):
		trial := j.trial
		j.enter(recovering, e.now)
		j.unfit, j.trial = false, trial
	case j.phase == comparing:
		j.compare(e)
	case j.phase == holding:
		j.hold(e)
	case j.phase == trying:
		j.try(e)
	case e.now.Sub(j.entered) >= j.rest:
		j.beginTrial(e)
	}
}

func (j *judge) enter(next phase, now time.Time) {
	j.phase, j.entered = next, now
	j.witnessed, j.noTrial = time.Time{}, time.Time{}
	j.refused, j.trial = "", nil
	if next != holding {
		j.followed = nil
	}
}

func (j *judge) acquit(now time.Time) {
	j.enter(normal, now)
	j.unfit, j.proof = false, 0
}

// worksAgain reports whether at least half of the keys work here, in runs that began under suspicion.
func (j *judge) worksAgain(local keys) bool {
	working := local.count(func(k key) bool { return k.worksSince(j.suspected) })
	return working > 0 && 2*working >= local.count(key.started)
}

// forgetRepaired drops the bad keys that work or are gone.
func (j *judge) forgetRepaired(e evidence) {
	j.bad = slices.DeleteFunc(slices.Clone(j.bad), func(id uint64) bool {
		ids := []uint64{id}
		if here := e.keys.filter(among(ids)); len(here) > 0 {
			return here[0].works()
		}
		f := e.peers.fateOf(ids)
		gone := f == fate{} && e.now.Sub(j.entered) >= moveTime
		return f.works > 0 || gone
	})
}

// watch begins a comparison once most keys have kept failing beside a witness. Keys that have failed on
// another node say nothing about this node.
func (j *judge) watch(e evidence) {
	moved, bad := e.peers.failedElsewhere()
	isMoved, isBad := among(moved), among(slices.Concat(bad, j.bad))
	halted := e.peers.halted()
	onlyBad := len(e.keys) > 0 && e.keys.count(isBad) == len(e.keys)
	if onlyBad && len(e.keys) <= fewKeys && !halted {
		j.blameless = true
	}
	e.keys = e.keys.filter(func(k key) bool { return k.works() || !isMoved(k) && !isBad(k) })
	if halted || !e.keys.most(key.fails) || !e.peers.some(report.isWitness) {
		j.witnessed = time.Time{}
		return
	}
	if j.witnessed.IsZero() {
		j.witnessed = e.now
	}
	persists := func(k key) bool {
		return k.fails() && k.streak.lastBegan.After(j.witnessed) && k.streak.lastEnded.Sub(j.witnessed) >= patience
	}
	if !e.keys.most(persists) {
		return
	}
	if e.now.Sub(j.entered) > maxRest {
		j.rest = 0
	}
	j.many = e.keys.count(key.fails) > fewKeys
	j.beginComparison(e)
}

// beginComparison gives up the failing units. If each of them also has lasting runs, it risks only one.
func (j *judge) beginComparison(e evidence) {
	j.enter(comparing, e.now)
	j.suspected, j.proof = e.now, 0
	leaving := e.freeToMove()
	if len(leaving) == 0 {
		leaving = e.worstUnit()
	}
	for _, k := range leaving[:min(len(leaving), maxFollowed)] {
		j.followed = append(j.followed, k.id)
		j.proof = max(j.proof, k.streak.proof())
	}
	j.refuse(e)
}

func (j *judge) refuse(e evidence) {
	var units []uint64
	for _, k := range slices.Concat(e.keys.filter(among(j.followed)), e.freeToMove()) {
		if k.fails() && len(units) < maxUnits && !slices.Contains(units, k.unit) {
			units = append(units, k.unit)
		}
	}
	j.refused = assign.UnitsOf(units...)
}

// compare decides by the fate of the moved keys.
func (j *judge) compare(e evidence) {
	f := e.peers.fateOf(j.followed)
	switch {
	case f.works > 0 && f.works >= f.fails+f.pending:
		j.unfit = true
		j.beginRest(e.now)
	case f.fails > f.works+f.pending:
		j.enter(holding, e.now)
		j.bad = slices.Concat(j.followed, j.bad)
		j.bad = j.bad[:min(len(j.bad), maxFollowed)]
		j.blameless = j.blameless || !j.many && !j.unfit
	case j.followedAreGone(e):
		j.release(e.now)
	case e.peers.some(report.isWitness):
		j.refuse(e)
	default:
		j.refused = ""
	}
}

// hold waits for a sign that moves are harmless: the moved keys work or are gone, or as many other keys
// have begun to work.
func (j *judge) hold(e evidence) {
	f := e.peers.fateOf(j.followed)
	if f.works > f.fails+f.pending || e.peers.newlyWorking() >= len(j.followed) || j.followedAreGone(e) {
		j.release(e.now)
	}
}

func (j *judge) followedAreGone(e evidence) bool {
	failHere := slices.ContainsFunc(e.keys.filter(among(j.followed)), key.fails)
	onNoPeer := e.peers.complete() && e.peers.fateOf(j.followed) == fate{}
	return !failHere && onNoPeer && e.now.Sub(j.entered) >= moveTime
}

// release ends a comparison that has not shown the node to be at fault. Unless a few bad keys explain the
// failures, a trial comes first, which risks one unit instead of a whole share.
func (j *judge) release(now time.Time) {
	if j.unfit || j.many {
		j.beginRest(now)
	} else {
		j.acquit(now)
	}
}

func (j *judge) beginRest(now time.Time) {
	j.enter(resting, now)
	j.rest = min(max(2*j.rest, minRest), maxRest)
}

// beginTrial asks for a unit that works on a peer. If no trial is possible although the peers do not
// fail, the node must get its share without a trial.
func (j *judge) beginTrial(e evidence) {
	offers, noTrial := e.peers.offers(), cmp.Or(j.noTrial, e.now)
	j.noTrial = time.Time{}
	switch {
	case e.peers.halted():
	case e.keys.most(key.fails): // These keys serve as well, and need not be taken from a peer.
		if e.peers.some(report.isWitness) {
			j.beginComparison(e)
		}
	case len(offers) > 0:
		j.enter(trying, e.now)
		j.trial = offers[:1]
	case e.peers.answered() && !e.peers.some(report.isUndecided):
		j.noTrial = noTrial
		if e.now.Sub(noTrial) >= noTrialTime {
			j.acquit(e.now)
		}
	}
}

// try ends a trial that fails or does not come about. The keys of a failed trial are compared again,
// because new runs may have begun to fail everywhere.
func (j *judge) try(e evidence) {
	overdue := len(e.keys) == 0 && e.now.Sub(j.entered) >= moveTime
	switch {
	case e.keys.most(func(k key) bool { return k.failsFor(trialPatience) }):
		j.beginComparison(e)
	case overdue && !slices.Contains(e.peers.offers(), j.trial[0]):
		j.beginTrial(e)
	}
}

// freeToMove returns the failing keys whose move stops no lasting run, in a stable order.
func (e evidence) freeToMove() keys {
	free := e.keys.filter(func(k key) bool { return k.fails() && e.lasting[k.unit] == 0 })
	slices.SortFunc(free, func(a, b key) int { return cmp.Compare(a.id, b.id) })
	return free
}

// worstUnit returns the failing keys of the unit in which they outnumber the lasting runs the most.
func (e evidence) worstUnit() keys {
	failed, counts := e.keys.filter(key.fails), map[uint64]int{}
	for _, k := range failed {
		counts[k.unit]++
	}
	gain := func(k key) int { return counts[k.unit] - e.lasting[k.unit] }
	unit := slices.MaxFunc(failed, func(a, b key) int { return cmp.Or(gain(a)-gain(b), cmp.Compare(a.unit, b.unit)) }).unit
	return failed.filter(func(k key) bool { return k.unit == unit })
}

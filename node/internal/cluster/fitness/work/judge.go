package work

import (
	"cmp"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

const (
	// patience is how long most keys must keep failing beside a witness. A shared outage reaches the nodes
	// at different times, and ends at different times.
	patience = 8 * time.Second
	// peerPatience is how long a key must fail after a move to count as failing on its new node. A first run
	// may fail merely because the former run has only just ended.
	peerPatience = 5 * time.Second
	// verdictTime limits a comparison. It grows with the time that a run must last.
	verdictTime = 40 * time.Second
	// moveTime is how long the node waits for units that it has asked for.
	moveTime = 30 * time.Second
	// The pause before a trial doubles between these bounds. It begins anew after maxRest without a suspicion.
	minRest = 30 * time.Second
	maxRest = 8 * time.Minute
	// The wait between an undo and the next move doubles between these bounds. It begins anew if no move is
	// needed for maxRest after a wait.
	minWait = time.Minute
	maxWait = 32 * time.Minute
	// noTrialTime is how long a trial must be impossible before the node is fit without a trial. The peers
	// also have no keys while a quorum is lost.
	noTrialTime = 90 * time.Second
	// gossipTime is how long planners may take to hear that the node is fit.
	gossipTime = 3 * time.Second
	// fewKeys is how many failing keys can be all that a node has by mere chance. More keys that also
	// fail on the peers look like a rotated password, so the gate stays closed for them.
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
	// resting: the node is unfit, and waits for its next trial.
	resting
	// trying: the node is unfit, and has asked for one unit that works on a peer.
	trying
	// retrying: the unit of a failed trial has not worked on a peer either. The node takes only that unit
	// back, because the other moved keys still work, and tries it until the next move is allowed.
	retrying
	// undoing: the move has not helped, so the node asks for the same units back. The balance would choose
	// other units and stop their working runs, although new runs may fail on every node.
	undoing
	// recovering: the node is fit again, and keeps the unit of its trial until gossip has spread that.
	recovering
)

// An undoCause says for the log why a move has not helped.
type undoCause string

const (
	failsOnPeers    undoCause = "the moved keys fail on other nodes too"
	noVerdict       undoCause = "the moved keys have not worked on other nodes in time"
	peersGotWorse   undoCause = "more keys fail on other nodes than before the move"
	trialImpossible undoCause = "no trial has been possible"
)

// evidence is the input of one step.
type evidence struct {
	now   time.Time
	keys  keys
	peers survey
	// lasting counts the lasting runs in each local unit, in all sets of the group. A move would stop them.
	lasting map[uint64]int
	// needsNewWitness means that only a peer with newly working keys is a witness. See Set.witnessWindow.
	needsNewWitness bool
}

func (e evidence) isWitness(r report) bool {
	return r.isWitness() && (r.NewlyWorking > 0 || !e.needsNewWitness)
}

// A judge applies the rule to one set. It has no clock, network or goroutine, and never changes the
// elements of its slices and maps, so it may be copied.
type judge struct {
	phase   phase
	entered time.Time
	unfit   bool
	// blamed means that the node has been unfit, or has had many failing keys. blameless means that it has had
	// only a few keys, which fail on other nodes too. Neither is ever reset.
	blamed, blameless bool
	convicted         bool // the node has been unfit; it is never reset

	witnessed   time.Time // since when most keys fail beside a witness, or zero
	move        move      // of the latest comparison
	given       load      // all that has left since the normal phase, apart from trials
	givenSample []uint64  // the followed keys of given
	baseline    baseline
	wanted      []uint64 // the units of a trial or an undo

	trials   trials
	undone   undoCause     // of the latest undo
	wait     time.Duration // after the latest undo
	nextMove time.Time     // no comparison begins earlier
}

// restriction returns what the node asks of owners and planners.
func (j *judge) restriction() assign.Restriction {
	return assign.Restriction{Closed: j.phase != normal, Unfit: j.unfit, Refused: j.move.refused, Trial: assign.UnitsOf(j.wanted...)}
}

// idle reports whether nothing can change before the next failure.
func (j *judge) idle() bool { return j.phase == normal && j.witnessed.IsZero() }

// hasMoved reports whether keys have ever left the node because they failed.
func (j *judge) hasMoved() bool { return !j.move.began.IsZero() }

// steady reports whether no decision is near. A request for a shard must be repeated often.
func (j *judge) steady(now time.Time) bool {
	mayMoveSoon := !j.witnessed.IsZero() && now.After(j.nextMove)
	return (j.phase == normal || j.phase == resting) && !mayMoveSoon && now.Sub(j.entered) > minRest
}

// question returns what the next survey must find out.
func (j *judge) question() question {
	q := question{Keys: j.move.followed, Proof: j.move.proof, Trial: j.wanted, WantsOthers: true}
	q.WantsOffers = j.phase == resting || j.phase == trying
	if j.unfit && j.phase != comparing {
		q.Keys = j.givenSample
	}
	return q
}

func (j *judge) step(e evidence) {
	switch j.phase {
	case normal:
		j.watch(e)
	case undoing, recovering:
		j.reopen(e)
	default:
		j.followMove(e)
	}
}

// followMove is the step of a node whose keys have left.
func (j *judge) followMove(e evidence) {
	j.baseline = j.baseline.updated(e.peers)
	switch {
	case j.worksAgain(e.keys):
		j.enter(recovering, e.now, j.wanted...)
		j.unfit = false
		j.nextMove = e.now.Add(minWait) // The returning keys may need time to reconnect.
	case j.phase == comparing:
		j.compare(e)
	case j.harmsPeers(e):
		j.undo(e.now, peersGotWorse)
	case j.phase == resting:
		j.rest(e)
	case j.phase == trying:
		j.try(e)
	default:
		j.retry(e)
	}
}

func (j *judge) enter(next phase, now time.Time, wanted ...uint64) {
	j.phase, j.entered, j.wanted = next, now, wanted
	j.witnessed, j.trials.impossibleSince = time.Time{}, time.Time{}
	j.move.refused, j.move.followed = "", nil
}

// worksAgain reports whether at least half of the keys work here, in runs that began under suspicion.
func (j *judge) worksAgain(local keys) bool {
	working := local.count(func(k key) bool { return k.worksSince(j.move.began) })
	return working > 0 && 2*working >= local.count(key.started)
}

// harmsPeers reports whether the peers' failing keys have grown by more than half as many as the node gave.
// With a lower limit, one bad tenant would return all keys to a broken node.
func (j *judge) harmsPeers(e evidence) bool {
	onHealthy, _ := j.baseline.growth(e.peers)
	given := j.given.keys
	if located := e.peers.fateOf(j.givenSample).located(); e.peers.sampled && located > 0 {
		// The surveyed peers have only a part of the keys.
		given = max(given*located/len(j.givenSample), min(given, sampleSize))
	}
	return 2*onHealthy > given
}

// watch begins a comparison once most keys have kept failing beside a witness. Keys that have just failed
// on another node say nothing about this node.
func (j *judge) watch(e evidence) {
	isMoved := among(e.peers.moved())
	e.keys = e.keys.filter(func(k key) bool { return k.works() || !isMoved(k) })
	if !e.keys.most(key.fails) || !e.peers.some(e.isWitness) {
		j.witnessed = time.Time{}
		return
	}
	j.witnessed = cmp.Or(j.witnessed, e.now)
	persists := func(k key) bool {
		failsAfterWait := k.fails() && k.streak.lastEnded.After(j.nextMove)
		return failsAfterWait && k.streak.lastBegan.After(j.witnessed) && k.streak.lastEnded.Sub(j.witnessed) >= patience
	}
	if !e.keys.most(persists) {
		return
	}
	if e.now.Sub(j.nextMove) > maxRest {
		j.trials, j.wait = trials{}, 0
	}
	j.baseline = newBaseline(e.peers)
	j.beginComparison(e)
}

func (j *judge) beginComparison(e evidence) {
	j.enter(comparing, e.now)
	j.move = newMove(e)
	j.blamed = j.blamed || e.keys.count(key.fails) > fewKeys
}

// compare decides by the fate of the moved keys.
func (j *judge) compare(e evidence) {
	if !j.unfit {
		j.given, j.givenSample = j.move.load, j.move.followed
	}
	switch f := e.peers.fateOf(j.move.followed); {
	case f.fails > f.works+f.pending:
		// The keys are at fault and not the node, as with a bad tenant or a shared outage.
		j.blameless = j.blameless || !j.blamed
		j.undoComparison(e.now, failsOnPeers)
	case !j.unfit && j.harmsPeers(e):
		// Each process may have a limit, such as its connections, and the move has overfilled the
		// peers.
		j.undo(e.now, peersGotWorse)
	case f.works > 0 && f.works >= f.fails+f.pending:
		j.convict(e)
	case e.now.Sub(j.entered) >= verdictTime+j.move.proof-minProof:
		// Runs that fail only after a long timeout get that much more time for their verdict.
		j.undoComparison(e.now, noVerdict)
	case e.peers.some(report.isWitness):
		j.move.refuse(e)
	default:
		j.move.refused = ""
	}
}

// convict makes the node unfit, so that its other units leave too.
func (j *judge) convict(e evidence) {
	if !j.unfit {
		j.given = j.given.with(e.keys)
		j.move.failedFor = min(j.move.failedFor, 2*patience) // Any further time was spent waiting for the move.
	}
	if delay := e.peers.startDelay(); delay > 0 {
		j.trials.allow(j.move.failedFor + delay)
	}
	j.unfit, j.blamed, j.convicted = true, true, true
	j.beginRest(e.now)
}

// undoComparison takes back the units of the latest comparison.
func (j *judge) undoComparison(now time.Time, cause undoCause) {
	if !j.unfit {
		j.undo(now, cause)
		return
	}
	j.enter(retrying, now, j.move.load.units...)
	j.trials.allow(verdictTime)
	j.delayNextMove(now, cause)
}

// undo takes back all units that the node gave.
func (j *judge) undo(now time.Time, cause undoCause) {
	j.enter(undoing, now, j.given.units...)
	j.move.followed = j.givenSample // The surveys must reach the owners of these keys.
	j.unfit = false
	j.delayNextMove(now, cause)
}

func (j *judge) delayNextMove(now time.Time, cause undoCause) {
	j.undone = cause
	j.wait = syncx.Backoff(j.wait, minWait, maxWait)
	j.nextMove = now.Add(j.wait)
}

// reopen lets the node take its share again, once the wanted units are here or overdue.
func (j *judge) reopen(e evidence) {
	here := e.keys.perUnit()
	missing := slices.ContainsFunc(j.wanted, func(unit uint64) bool { return here[unit] == 0 })
	waited := e.now.Sub(j.entered)
	if waited >= moveTime || waited >= gossipTime && !missing {
		j.enter(normal, e.now)
		j.move.proof = 0
	}
}

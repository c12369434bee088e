package sweep

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// With a Schedule, a run begins only the rounds that the control record requests, one after another. It forgets no
// failing key, and gives the key each of those rounds in order.

const (
	overfullWarning = "loop %q has more failing keys in a shard or partition than it can remember, " +
		"so its round waits until some of them succeed: the log names them"
	stalledWarning = "loop %q has so many keys that fail in a row that it assumes an outage, so its round waits until some key succeeds"
)

// openAfter returns the first open round that follows a round, or zero.
func (r *run) openAfter(round int64) int64 {
	if i, _ := slices.BinarySearch(r.control.Open, round+1); i < len(r.control.Open) {
		return r.control.Open[i]
	}
	return 0
}

// isClosed reports whether a round has succeeded for all keys, or was skipped.
func (r *run) isClosed(round int64) bool {
	_, isOpen := slices.BinarySearch(r.control.Open, round)
	return round <= r.control.Closed && !isOpen
}

// isAheadOfControl reports whether the position has a requested round that the control record does not know. The copy
// is then outdated, or a recovery has set the record back. A failing key would skip the rounds that the record lacks.
func (r *run) isAheadOfControl() bool {
	isRequested := r.pos.Every == int64(loops.ScheduleEvery)
	return isRequested && r.pos.Round > r.control.Closed && r.openAfter(r.pos.Round-1) == 0
}

// mayBeginRequested reports whether a requested round is waiting, and the position has room for all keys that owe
// earlier rounds. No listing would bring those back.
func (r *run) mayBeginRequested() bool {
	return r.openAfter(r.pos.Round) != 0 && !r.isInRound() && r.pending.size <= maxStored
}

func (r *run) beginRequested() {
	r.pos.Every = int64(loops.ScheduleEvery)
	r.pending.hurry(time.Now()) // A key that has been repaired gets the round in time.
	r.begin(r.openAfter(r.pos.Round), r.worker.clock.now())
}

// roundAfter returns the next round of a key that has succeeded, but that later rounds have listed meanwhile.
func (r *run) roundAfter(k *pendingKey) int64 {
	if next := r.openAfter(k.round); r.worker.Schedule != nil && next != 0 {
		return min(next, k.latest)
	}
	return k.latest
}

// mayForget reports whether a reported key needs no further call once it is no longer listed. With a Schedule, a
// customer who has left still owes the rounds that have listed the key.
func (r *run) mayForget(k *pendingKey) bool {
	return r.worker.Schedule == nil || !r.part.Contains(k.name)
}

// isOverfull reports whether the round must neither start further keys nor finish.
func (r *run) isOverfull() bool {
	return r.worker.Schedule != nil && r.pending.failingSize >= maxStored
}

// dropClosed gives up the rest of a round that an operator has skipped. A round is also closed if all of its keys
// have succeeded, and a recovery has then set this position back.
func (r *run) dropClosed() {
	if r.pending.dropReady(func(k *pendingKey) bool { return k.round == k.latest && r.isClosed(k.round) }) > 0 {
		r.noteChange()
		r.noteProgress()
	}
	if r.isListing() && r.isClosed(r.pos.Round) {
		r.endListing()
	}
}

// warnOfWait makes Health say why the round waits.
func (r *run) warnOfWait() {
	if r.worker.Schedule == nil {
		return
	}
	isStalled := r.isListing() && r.pending.waitingReported() > 0 && r.judgment.isStalled(r.worker.evidence.load())
	r.warnIf(isStalled, "stalled", stalledWarning, r.worker.Name)
	r.warnIf(r.isOverfull(), "overfull", overfullWarning, r.worker.Name)
}

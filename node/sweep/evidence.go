package sweep

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
)

const (
	// minTolerance is how many keys may fail in a row before the round stalls.
	minTolerance = 16
	// testKeys is how many keys that have not failed yet one test tries.
	testKeys = 3
	// maxTested is the longest Every for which a new process repeats a key between rounds. Rarer work, such as a
	// daily digest, is too noticeable to repeat at each rollout.
	maxTested = time.Hour

	// The pause after a failed listing or test doubles between these bounds. The rule for failing work needs
	// failures at least this often.
	firstPause = 100 * time.Millisecond
	maxPause   = 10 * time.Second
)

// evidence says whether Do works on this node.
type evidence int32

const (
	unknown evidence = iota // no call has shown anything yet
	empty                   // the hold has no keys, and does not count
	works                   // a key has succeeded; the keys that fail are bad themselves
	fails                   // only a success can tell bad keys from an outage or a broken node
)

// judgment is what a run concludes from its results.
type judgment struct {
	evidence evidence
	verdict  *work.Verdict // passes the evidence on to the gate and the rule for failing work

	workedAt      time.Time
	workedInRound bool
	streak        int // the keys that have failed for the first time since workedAt
	tolerance     int // the streak at which the round stalls

	listings     *base.Attempts
	listingFails bool
	backoff      time.Duration
	pausedUntil  time.Time // no listing or test begins earlier
	testAfter    string    // where the next test lists its keys
}

// isStalled reports whether only tests may run. An outage would otherwise fail all keys of the round, far more
// than can be remembered for a retry.
func (r *run) isStalled() bool { return r.streak >= r.tolerance || r.pending.overflows() }

// needsTest reports whether a test is the only way to get evidence. A running call may still bring some.
func (r *run) needsTest(stalled bool) bool {
	inDoubt := r.evidence == unknown || r.evidence == fails || r.listingFails
	return r.pending.running() == 0 && (stalled || inDoubt && !r.isListing())
}

func (r *run) pause() {
	r.backoff = syncx.Backoff(r.backoff, firstPause, maxPause)
	r.pausedUntil = time.Now().Add(syncx.Jitter(r.backoff))
}

func (r *run) noteSuccess() {
	r.local.Done.Add(1)
	r.latest.Store(int32(works))
	r.workedAt = time.Now()
	r.workedInRound = true
	r.streak = 0
	if r.evidence == fails { // An outage may be over, so the keys need not wait for their backoff.
		for _, k := range r.pending.queue {
			k.due = time.Time{}
		}
	}
	r.evidence = works
	if !r.listingFails { // A retry that succeeds must not hide that the round cannot go on.
		r.backoff = 0
		r.verdict.Worked()
	}
}

// noteFailure takes a failure as evidence. A key that has failed before adds no doubt, and neither does a slow
// key beside which others have succeeded.
func (r *run) noteFailure(res result, isFirst bool) {
	r.local.Failed.Add(1)
	r.rt.Failures.Count(base.Work{Kind: base.WorkLoop, Name: r.Name})
	if isFirst && !res.began.Before(r.workedAt) {
		r.streak++
		if !r.workedInRound || r.streak >= r.tolerance {
			r.evidence = fails
			r.latest.Store(int32(fails))
		}
	}
	if r.evidence == fails {
		r.verdict.Failed(res.began)
	}
}

// test looks for any key that succeeds, one key at a time. It begins with a pending key, which needs a call anyway,
// and goes on with random keys. Successive tests walk through all pages, because bad keys are often neighbours.
func (r *run) test(ctx context.Context) {
	page, ok := r.list(ctx, r.testAfter, "")
	if !ok {
		return
	}
	r.testAfter = ""
	if onlyListingFailed := r.evidence == works && !r.isStalled(); len(page) == 0 || onlyListingFailed {
		return
	}
	if r.Page != nil {
		r.testAfter = page[len(page)-1]
	}
	others := slices.DeleteFunc(slices.Clone(page), func(key string) bool { return r.pending.byName[key] != nil })
	endTurn := func() {}
	if r.evidence == unknown && len(others) > 0 {
		// A new process needs one success, not one for each of its holds. The other runs wait for the first result.
		if r.firstTest.Lock(ctx) != nil {
			return
		}
		endTurn = sync.OnceFunc(r.firstTest.Unlock)
		defer endTurn()
		known := evidence(r.latest.Load())
		if known != unknown {
			endTurn()
		}
		if known == works || known == unknown && r.Every > maxTested {
			r.evidence = works
			r.verdict.Assume()
			return
		}
	} else if r.testPendingKey() {
		return
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, key := range others[:min(len(others), testKeys)] {
		if r.testOtherKey(ctx, key) {
			return
		}
		endTurn()
	}
	r.pause()
	if len(others) == 0 && evidence(r.latest.Load()) == works && !r.isStalled() {
		// All keys of this hold are bad, as if a partition has a single key. Their retries are enough.
		r.pausedUntil = time.Now().Add(maxRetry)
	}
}

// testPendingKey retries the first key of the queue, and reports whether it has succeeded.
func (r *run) testPendingKey() bool {
	if len(r.pending.queue) == 0 {
		return false
	}
	r.evidence = fails
	r.note(r.callAndWait(r.callCtx, r.retryFor(r.pending.dequeue())))
	return r.evidence == works
}

// testOtherKey calls Do for a key that the round has visited or will visit, so a failure needs no retry. It
// reports whether the test is over.
func (r *run) testOtherKey(ctx context.Context, key string) bool {
	res := r.callAndWait(ctx, r.callFor(key, r.pos.Round))
	if res.err != nil && (ctx.Err() != nil || r.wasInterrupted()) {
		return true
	}
	if res.err != nil {
		r.log.Warn("a loop has failed for a key", "key", key, "err", res.err)
		r.evidence = fails
		r.latest.Store(int32(fails))
		r.noteFailure(res, false)
		return false
	}
	if r.pending.overflows() { // The keys are bad, and must not hold up the others.
		r.pos.Skipped += int64(r.pending.drop(isHopeless))
		r.noteChange()
		r.noteProgress()
	} else if r.isStalled() { // A long series of bad keys should cause only a few tests.
		r.tolerance *= 2
	}
	r.noteSuccess()
	return true
}

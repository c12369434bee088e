package moves

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// gatherTime lets the subjects that move together share a question, and lets their work start first.
	gatherTime = 250 * time.Millisecond
	// While at least minWave subjects arrive in each gatherTime, that time repeats up to maxGatherings times.
	minWave       = 64
	maxGatherings = 4
	// answerTime is how long a former holder has to answer, and gossip to report its shutdown.
	answerTime = time.Second
	// A former holder that did not answer is asked again if it returns within correctionPeriod.
	correctionPeriod   = time.Hour
	correctionInterval = 2 * time.Second
	// maxReferrals ends a search for the former holder that outdated plans send in a circle.
	maxReferrals = 4
	// logBurst is how many lines are logged at once. The log's queue drops lines when it is full.
	logBurst = 64
)

// explain records the changes that have gathered for a former holder.
func (r *Recorder) explain(ctx context.Context, former Former) {
	r.awaitEndOfWave(ctx, former)
	r.mu.Lock()
	all := r.gathering[former]
	delete(r.gathering, former)
	r.mu.Unlock()
	var batches sync.WaitGroup
	for holds := range slices.Chunk(all, maxSelectors) {
		batches.Go(func() { r.explainBatch(ctx, former, holds) }) // Stops within about correctionPeriod.
	}
	batches.Wait()
}

// awaitEndOfWave waits while many subjects arrive from a former holder, whose moves the history would delay.
func (r *Recorder) awaitEndOfWave(ctx context.Context, former Former) {
	before := 0
	for range maxGatherings {
		syncx.SleepOrWake(ctx, r.flushing.Done(), gatherTime)
		r.mu.Lock()
		count := len(r.gathering[former])
		r.mu.Unlock()
		if count-before < minWave {
			return
		}
		before = count
	}
}

func (r *Recorder) explainBatch(ctx context.Context, former Former, holds []*hold) {
	found := r.investigate(ctx, former, holds)
	count := len(holds)
	holds = r.followReferrals(&found, holds)
	for burst := range slices.Chunk(r.settle(found, holds), logBurst) {
		if ctx.Err() != nil || r.logging.Lock(ctx) != nil {
			return
		}
		r.rt.AwaitLog()
		for _, e := range burst {
			r.log(e)
		}
		r.logging.Unlock()
	}
	r.mu.Lock()
	r.unexplained -= count
	r.mu.Unlock()
	r.progress.Notify()
	if !found.conclusive() {
		r.correct(ctx, former, holds)
	}
}

// investigate asks the former holder until the evidence is conclusive or the time is up.
func (r *Recorder) investigate(ctx context.Context, former Former, holds []*hold) evidence {
	found := evidence{former: former}
	if former.Vacant {
		found.answer.Ends = slices.Repeat([]Cause{Placed}, len(holds))
		return found
	}
	var q question
	for _, h := range holds {
		q.Ends = append(q.Ends, h.Subject.below(h.Token))
	}
	ctx, cancel := context.WithTimeout(ctx, r.rt.Allow(answerTime))
	defer cancel()
	for first := true; ; first = false {
		a, err := r.ask(ctx, former.Node, q)
		if first || ctx.Err() == nil { // An attempt that was cut short says less than the attempt before.
			found.answer, found.err = a, err
		}
		found.member, _ = r.peers.Gossip.Member(former.Node)
		if found.conclusive() || syncx.IsClosed(r.flushing.Done()) || !syncx.Sleep(ctx, 2*answerTime/5) {
			return found
		}
	}
}

// followReferrals turns to the holder before a node that never got a subject, because a plan can change
// faster than locks move. It returns the other holds, and keeps only their part of the evidence.
func (r *Recorder) followReferrals(found *evidence, holds []*hold) (rest []*hold) {
	if len(found.answer.Referrals) == 0 {
		return holds
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var ends []Cause
	for i, h := range holds {
		former, referred := found.answer.Referrals[i]
		returning := former.Node == r.rt.ID.Node && found.answer.Ends[i] != "" // The subject is already due back there.
		leadsOn := former != found.former && !returning
		if referred && leadsOn && h.referrals < maxReferrals {
			h.referrals++
			r.gatherLocked(h, former)
			continue
		}
		rest = append(rest, h)
		ends = append(ends, found.answer.Ends[i])
	}
	found.answer.Ends = ends
	return rest
}

// correct waits for a former holder's own account, and replaces the causes that differ from it.
func (r *Recorder) correct(ctx context.Context, former Former, holds []*hold) {
	ctx, cancel := context.WithTimeout(ctx, correctionPeriod)
	defer cancel()
	for syncx.Sleep(ctx, correctionInterval) {
		if !r.peers.Alive(former.Node) {
			continue
		}
		found := r.investigate(ctx, former, holds)
		if !found.reached() {
			continue
		}
		if entries := r.settle(found, holds); len(entries) > 0 {
			r.rt.Log.Info("a former holder has returned and corrected the history", "peer", found.member.Name, "actual", string(entries[0].Cause), "count", len(entries))
		}
		return
	}
}

// settle gives the holds their causes. It queues and returns the entries that have changed.
func (r *Recorder) settle(found evidence, holds []*hold) (entries []Entry) {
	defer r.progress.Notify()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, h := range holds {
		cause := found.cause(i)
		stayed := found.former.Node == r.rt.ID.Node
		if cause == Split && !stayed {
			cause = Balance
		}
		if !h.pending && (cause == h.Cause || cause == Unknown) {
			continue
		}
		h.From, h.Cause, h.Corrected = Node{found.former.Node, found.member.Name}, cause, !h.pending
		h.pending = false
		r.changes.add(h.Entry)
		entries = append(entries, h.Entry)
	}
	return entries
}

func (r *Recorder) log(e Entry) {
	var args []any
	switch s := e.Subject; s.Kind {
	case KindShard:
		args = []any{"shard", s.Key}
	case KindPartition:
		args = []any{"pool", s.Name, "partition", s.Key}
	default:
		args = []any{"set", s.Name, "key", s.Key}
	}
	args = append(args, "from", e.From.Label(), "to", e.To.Label(), "cause", string(e.Cause), "token", uint64(e.Token))
	r.rt.Log.Info("holder changed", args...)
}

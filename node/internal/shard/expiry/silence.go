package expiry

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A silencePoll has the voters' answers about a batch of sessions.
type silencePoll struct {
	asked   time.Duration
	answers [][]owner.Answer // for each session
	heard   []time.Duration  // for each session, when some voter last heard it, or 0
}

// promised postpones the checks of sessions to which the owner's replica has made promises. The owner
// therefore asks no voter about a holder that reaches it.
func (r *sessionTracker) promised(refs []*wire.SessionRef, answers []wire.RenewReply_Answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, renewed := r.rt.Clock.Now(), uint64(0)
	for i, ref := range refs {
		if s := r.m[fsm.Token(ref.GetSession())]; s != nil && answers[i] == wire.RenewReply_PROMISED {
			s.keptUntil = owner.Promise(s.keptUntil, now, time.Duration(ref.GetTtl()))
			s.heard, s.latenessAtRenewal = now, r.totalLateness
			renewed++
		}
	}
	r.rt.Stats.Sessions.InMemory.Add(renewed)
}

// confirmSilence marks and returns those of the due sessions that may expire. It reschedules the rest.
func (r *sessionTracker) confirmSilence(ctx context.Context, ids []uint64) (expired []uint64) {
	// The clock is read first. Until the flag is set, no holder relies on promises.
	poll := silencePoll{asked: r.rt.Clock.Now(), answers: make([][]owner.Answer, len(ids)), heard: make([]time.Duration, len(ids))}
	needsVoters := r.votersRenew.Load()
	if needsVoters {
		r.askVoters(ctx, ids, &poll)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	for i, id := range ids {
		s := r.m[fsm.Token(id)]
		if s == nil {
			continue
		}
		silent := !needsVoters || owner.Silent(poll.answers[i], poll.asked)
		if silent && owner.Expires(s.Session, poll.asked, 0) {
			s.Expiring = true
			r.deadlines.remove(s)
			expired = append(expired, id)
			continue
		}
		end, answered := owner.MajorityEnd(poll.answers[i])
		if !answered {
			end = now + maxExpiryInterval
		}
		s.heard = max(s.heard, poll.heard[i])
		r.deadlines.put(s, max(end, now+minExpiryInterval))
	}
	return expired
}

// askVoters fills in the poll. Once a majority has answered, the other voters get as long again,
// or longer if they could end a session much sooner.
func (r *sessionTracker) askVoters(ctx context.Context, ids []uint64, poll *silencePoll) {
	refs := make([]*wire.SessionRef, len(ids))
	for i, id := range ids {
		s, _ := r.owner.Machine().Session(fsm.Token(id))
		refs[i] = &wire.SessionRef{Session: id, Ttl: int64(max(s.TTL, s.FormerTTL))}
	}
	timeout := time.NewTimer(r.rt.AttemptTimeout())
	defer timeout.Stop()
	replies := r.owner.AskVoters(refs)
	for range cap(replies) {
		select {
		case reply := <-replies:
			poll.add(reply, r.rt.Clock.Now())
		case <-timeout.C:
			return
		case <-ctx.Done():
			return
		}
		if !slices.ContainsFunc(poll.answers, func(a []owner.Answer) bool { return !owner.Silent(a, poll.asked) }) {
			return
		}
		if end, answered := poll.lastEnd(); answered {
			now := r.rt.Clock.Now()
			timeout.Reset(now - poll.asked + max(min((end-now)/16, r.rt.Timing().Election), minExpiryInterval))
		}
	}
}

// lastEnd returns when a majority's promises to all of the sessions end, if a majority has answered.
func (p *silencePoll) lastEnd() (last time.Duration, answered bool) {
	for _, answers := range p.answers {
		end, ok := owner.MajorityEnd(answers)
		if !ok {
			return 0, false
		}
		last = max(last, end)
	}
	return last, true
}

func (p *silencePoll) add(reply *wire.SilenceReply, received time.Duration) {
	if reply.GetVoter() == nil || len(reply.GetLeft()) != len(p.answers) || len(reply.GetSilence()) != len(p.answers) {
		return
	}
	for i, left := range reply.GetLeft() {
		end := owner.PromiseEnd(received, time.Duration(left))
		p.answers[i] = append(p.answers[i], owner.Answer{Voter: VoterOf(reply.GetVoter()), End: end})
		if silence := time.Duration(reply.GetSilence()[i]); silence >= 0 {
			p.heard[i] = max(p.heard[i], p.asked-owner.Stretch(silence))
		}
	}
}

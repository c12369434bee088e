package expiry

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A silencePoll has the voters' answers about a batch of sessions.
type silencePoll struct {
	clock   env.Clock
	asked   time.Duration
	applied []fsm.Token      // for each voter, how far it had applied the log
	answers [][]owner.Answer // for each session and voter
	heard   []time.Duration  // for each session, when some voter last heard it, or 0
}

// newSilencePoll must be called before the question is prepared.
func newSilencePoll(clock env.Clock, sessions int) *silencePoll {
	return &silencePoll{clock: clock, asked: clock.Now(), answers: make([][]owner.Answer, sessions), heard: make([]time.Duration, sessions)}
}

// collect receives the replies. Once a majority has answered, the other voters get as long again,
// and up to patience more if they could end a session much sooner.
func (p *silencePoll) collect(ctx context.Context, replies <-chan *wire.SilenceReply, limit, patience time.Duration) {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for range cap(replies) {
		select {
		case reply := <-replies:
			p.add(reply, p.clock.Now())
		case <-timeout.C:
			return
		case <-ctx.Done():
			return
		}
		end, answered := p.lastEnd()
		if !answered {
			continue
		}
		if end <= p.asked {
			return
		}
		now := p.clock.Now()
		timeout.Reset(now - p.asked + max(min((end-now)/16, patience), minExpiryInterval))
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
	p.applied = append(p.applied, fsm.Token(reply.GetLastToken()))
	for i, left := range reply.GetLeft() {
		end := owner.PromiseEnd(received, time.Duration(left))
		p.answers[i] = append(p.answers[i], owner.Answer{Voter: VoterOf(reply.GetVoter()), End: end})
		if silence := time.Duration(reply.GetSilence()[i]); silence >= 0 {
			p.heard[i] = max(p.heard[i], p.asked-owner.Stretch(silence))
		}
	}
}

// answersAfter returns the answers about a session from the voters that had applied a token.
func (p *silencePoll) answersAfter(session int, token fsm.Token) (answers []owner.Answer) {
	for voter, applied := range p.applied {
		if applied >= token {
			answers = append(answers, p.answers[session][voter])
		}
	}
	return answers
}

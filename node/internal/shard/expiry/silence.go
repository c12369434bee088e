package expiry

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// promised postpones the checks of sessions to which the owner's replica has made promises. The owner
// therefore asks no voter about a holder that reaches it.
func (r *sessionTracker) promised(refs []*wire.SessionRef, answers []wire.RenewReply_Answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, count := r.rt.Clock.Now(), uint64(0)
	for i, ref := range refs {
		if s := r.m[fsm.Token(ref.GetSession())]; s != nil && answers[i] == wire.RenewReply_PROMISED {
			s.keptUntil = owner.Promise(s.keptUntil, now, time.Duration(ref.GetTtl()))
			s.heard, s.latenessAtRenewal = now, r.totalLateness
			count++
		}
	}
	r.rt.Stats.Sessions.InMemory.Add(count)
}

// confirmSilence asks the voters about sessions. It marks and returns those that may expire, and
// reschedules the rest.
func (r *sessionTracker) confirmSilence(ctx context.Context, ids []uint64) []uint64 {
	poll := newSilencePoll(r.rt.Clock, len(ids))
	logged, refs := r.inLog(ids), make([]*wire.SessionRef, len(ids))
	for i, s := range logged {
		refs[i] = &wire.SessionRef{Session: ids[i], Ttl: int64(s.TTL)}
	}
	replies := r.owner.AskVoters(refs)
	if poll.asked < r.patientAt {
		poll.collect(ctx, replies, r.rt.AttemptTimeout(), 0)
	} else { // A dead voter holds the loop up for at most a fifth of the time.
		poll.collect(ctx, replies, r.rt.AttemptTimeout(), r.rt.Timing().Election)
		r.patientAt = poll.asked + 5*(r.rt.Clock.Now()-poll.asked)
	}
	expired, recalls := r.judge(poll, logged)
	if len(recalls) > 0 {
		r.recall(ctx, recalls)
	}
	return expired
}

// judge acts on the silenceState of each session. It returns the sessions that a poll lets expire, and those
// to recall.
func (r *sessionTracker) judge(poll *silencePoll, sessions []fsm.Session) (expired []uint64, recalls []*fsmpb.Checkpoint_Silence) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	for i, logged := range sessions {
		s := r.m[logged.ID]
		if s == nil {
			continue
		}
		s.heard = max(s.heard, poll.heard[i])
		evidence := silenceEvidence{
			logged: logged, granted: s.Session, heard: s.heard, extensionEnd: r.outage.extensionEnd(logged),
			asked: poll.asked, answers: poll.answers[i], current: poll.answersAfter(i, logged.Heard),
		}
		r.deadlines.put(s, now+maxExpiryInterval)
		switch state, until := evidence.state(now); state {
		case stateUndecided, stateRecalling: // The next poll may show more.
		case stateRenewed, stateAssumedBriefly:
			r.deadlines.put(s, max(until, now+minExpiryInterval))
		case stateSilent:
			s.Expiring = true
			r.deadlines.remove(s)
			expired = append(expired, uint64(s.id))
		case stateSilentAfterOutage, stateAssumed:
			recalls = append(recalls, s.recallStep(evidence, evidence.extensionEnd, now))
		case stateRecalled:
			recalls = append(recalls, s.recallStep(evidence, until, now))
		}
	}
	return expired, recalls
}

// recallStep returns the checkpoint for the next entry of a recall. This owner and its successors then keep
// the session at least until the given time.
func (s *trackedSession) recallStep(e silenceEvidence, until, now time.Duration) *fsmpb.Checkpoint_Silence {
	s.TTL, s.recalling = e.logged.TTL, true
	s.Session = owner.Recalled(s.Session, e.asked, until, now)
	return idleCheckpoint(s, e.logged.Heard, now)
}

// recall commits the next entry of each session's recall. silenceState describes both entries.
func (r *sessionTracker) recall(ctx context.Context, sessions []*fsmpb.Checkpoint_Silence) {
	r.rt.Stats.Sessions.Checkpoints.Add(1)
	r.rt.Stats.Sessions.Checkpointed.Add(uint64(len(sessions)))
	res, err := r.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Checkpoint{Checkpoint: &fsmpb.Checkpoint{Sessions: sessions, Recall: true}}})
	if err != nil || res.GetStatus() != fsmpb.Result_OK {
		return // The next poll shows which step is due.
	}
	for _, c := range sessions {
		logged, _ := r.owner.Machine().Session(fsm.Token(c.GetId()))
		r.mu.Lock()
		if s := r.m[logged.ID]; s != nil && s.recalling {
			s.promised = logged.Promised
		}
		r.mu.Unlock()
	}
}

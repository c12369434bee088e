package fsm

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A keeper says who keeps a session alive. The values are stored.
type keeper uint8

const (
	keptByOwner keeper = iota
	keptByVoters
	recalled // on its way from the voters to the owner
)

func (k keeper) afterRecall() keeper {
	if k == keptByVoters {
		return recalled
	}
	return keptByOwner
}

func (ab *applyBatch) setKeeper(s *session, k keeper) {
	s.keeper = k
	ab.emit(Event{Kind: PromisesChanged, Session: s.id})
}

// openSession creates a session that is hot under the current token, since creation counts as the
// first renewal. A repeated nonce returns the same session without renewing it, so a client must
// count the TTL from before it first sent the nonce.
func (ab *applyBatch) openSession(o *fsmpb.OpenSession) *fsmpb.Result {
	nonce := [NonceSize]byte(o.Nonce)
	if s := ab.state.nonces[nonce]; s != nil {
		if s.node != o.Node || s.incarnation != o.Incarnation || s.ttl != time.Duration(o.Ttl) {
			return invalid("nonce is another session's")
		}
		return s.openResult()
	}
	s := &session{id: ab.nextToken(), node: o.Node, incarnation: o.Incarnation, ttl: time.Duration(o.Ttl), nonce: nonce}
	s.life = s.life.Renewed(s.id)
	if o.Promised {
		s.keeper = keptByVoters
	}
	ab.state.addSession(s)
	ab.markSession(s)
	ab.emit(Event{Kind: SessionOpened, Session: s.id})
	return s.openResult()
}

func (s *session) openResult() *fsmpb.Result {
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Token: uint64(s.id)}
	if s.keeper == keptByVoters {
		res.Exists = []bool{true}
	}
	return res
}

func (ab *applyBatch) endSessions(e *fsmpb.EndSessions) *fsmpb.Result {
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Exists: make([]bool, len(e.Ids))}
	var ended []*session
	for i, id := range e.Ids {
		s := ab.state.sessions[Token(id)]
		res.Exists[i] = s != nil
		if s != nil && !s.ended {
			s.ended = true // named twice, it still ends once
			ended = append(ended, s)
		}
	}
	res.Revision = ab.removeSessions(ended, e.Expired, e.Unheard)
	return res
}

// endFormer ends up to maxFormer of the oldest sessions of a node's former incarnations, starting
// at e.Since, and reports whether there are more. The limit keeps one entry from stalling the
// shard.
func (ab *applyBatch) endFormer(e *fsmpb.EndFormer) *fsmpb.Result {
	var ended []*session
	more := false
	if m := ab.state.nodes[e.Node]; m != nil {
		for s := range m.sessions.all {
			if s.incarnation >= e.Incarnation || s.incarnation < e.Since {
				continue
			}
			more = len(ended) == maxFormer
			if more {
				break
			}
			ended = append(ended, s)
		}
	}
	rev := ab.removeSessions(ended, true, e.Unheard)
	return &fsmpb.Result{Status: fsmpb.Result_OK, Revision: rev, Exists: []bool{more}}
}

// removeSessions ends sessions in two steps. It first removes all the sessions and everything
// attached to them, including records, and only then grants the freed names. So no session in the
// batch can be granted what another one held. A lock-delay applies if the holder died, but not if
// it ended the session itself. removeSessions returns the revision under which records were
// deleted.
func (ab *applyBatch) removeSessions(ended []*session, expired bool, unheard []uint64) uint64 {
	var freed []queueSlot
	for _, s := range ended {
		s.ended = true
		for _, r := range s.claimants {
			ab.endClaimant(r.claimant, ab.endReason(r.claimant, expired, unheard))
			for _, l := range r.locks {
				freed = append(freed, queueSlot{l, r.claimant})
			}
		}
		s.claimants = nil
		for _, r := range s.results {
			ab.releaseResult(r)
		}
		ab.delete(ab.gen.idKey(ab.key[:0], kindSession, uint64(s.id)))
		ab.emit(Event{Kind: SessionEnded, Session: s.id})
	}
	rev := ab.deleteEphemeral(ended)
	ab.state.removeSessions(ended)
	for _, l := range removeFromQueues(freed) {
		ab.grantWaiters(l)
	}
	return rev
}

// endReason returns why a grant ends with its session. A grant from a queue needs no lock-delay if
// its holder never learned of it, so it ends as Cancelled. That applies to the sorted tokens in
// unheard, and to the grants that the current entry has made.
func (ab *applyBatch) endReason(c *claimant, expired bool, unheard []uint64) Reason {
	if !expired {
		return Unlocked
	}
	if c.grace > 0 && c.ticket != c.token {
		if _, ok := slices.BinarySearch(unheard, uint64(c.token)); ok || c.token > ab.tokenBeforeEntry {
			return Cancelled
		}
	}
	return Expired
}

// renew makes sessions hot under the current claim's token, and may change their TTLs.
func (ab *applyBatch) renew(r *fsmpb.Renew) *fsmpb.Result {
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Exists: make([]bool, len(r.Ids))}
	heard := ab.nextToken()
	for i, id := range r.Ids {
		s := ab.state.sessions[Token(id)]
		if s == nil {
			continue
		}
		res.Exists[i] = true
		if len(r.Ttls) > 0 {
			s.ttl = s.life.Resized(Token(r.Heard[i]), s.ttl, time.Duration(r.Ttls[i]))
		}
		if r.Promised {
			next := s.keeper // A late entry must not undo a recall.
			if Token(r.Heard[i]) == s.life.Heard {
				next = keptByVoters
			}
			ab.setKeeper(s, next)
		}
		s.life = s.life.Renewed(heard)
		ab.markSession(s)
	}
	return res
}

// checkpoint makes sessions cold and records their silence, if the log has not heard of them since
// that was measured.
func (ab *applyBatch) checkpoint(silences []*fsmpb.Checkpoint_Silence, recall bool) *fsmpb.Result {
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Exists: make([]bool, len(silences))}
	heard := ab.nextToken()
	for i, c := range silences {
		s := ab.state.sessions[Token(c.Id)]
		if s == nil {
			continue
		}
		res.Exists[i] = true
		life, ok := s.life.Checkpointed(Token(c.Heard), heard, time.Duration(c.Silence), s.ttl)
		if !ok {
			continue
		}
		s.life = life
		if recall {
			ab.setKeeper(s, s.keeper.afterRecall())
		}
		ab.markSession(s)
	}
	return res
}

// acknowledge raises the session's low-water mark and forgets the results at or below it.
func (ab *applyBatch) acknowledge(s *session, low uint64) {
	if low <= s.low {
		return
	}
	s.low = low
	ab.markSession(s)
	n := 0
	for ; n < len(s.results) && s.results[n].seq <= low; n++ {
		ab.releaseResult(s.results[n])
	}
	if n >= len(s.results)-n {
		s.results = slices.Delete(s.results, 0, n) // keeps the array for the next ones
		return
	}
	clear(s.results[:n])
	s.results = s.results[n:] // without moving the others, which may be very many
}

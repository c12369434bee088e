package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// maxWaits is the number of waits that are stored before they are folded into the sessions.
const maxWaits = 64

// maxFolded is the number of sessions kept by voters that one claim may rewrite.
const maxFolded = 1024

// A claimWait records how long a claimer waited before its claim replaced the one with token last.
// It adds to the silence of each session that the log has not heard of since; see Life.Claimed.
// With very many sessions, updating each would outlast the claim's lease, and the shard would never
// get an owner. So the wait is written once and added when a session is read.
type claimWait struct {
	last   Token
	waited time.Duration
}

// lifeOf returns the session's last recorded life, with the waits of later claimers added.
func (st *state) lifeOf(s *session) Life {
	l := s.life
	for _, w := range slices.Backward(st.waits) {
		if l.Heard > w.last {
			break // earlier waits do not count either
		}
		l = l.Claimed(w.last, w.waited, s.ttl)
	}
	return l
}

// recordWait notes the wait of a claim that replaces the one with token last.
func (ab *applyBatch) recordWait(last Token, waited time.Duration) {
	waited = min(waited, SessionLimit(MaxTTL)) // no silence is longer
	if waited == 0 || last == 0 || ab.state.sessionsByAge.len() == 0 {
		return // nothing to add, or no session that it is added to
	}
	if len(ab.state.waits) == maxWaits {
		ab.foldWaits()
	}
	ab.state.waits = append(ab.state.waits, claimWait{last, waited})
	ab.val = binary.AppendUvarint(append(ab.val[:0], layoutShort), uint64(waited))
	ab.set(ab.gen.idKey(ab.key[:0], kindClaimWait, uint64(last)))
}

// foldWaits folds the waits into the sessions that they apply to, and drops them. There are few
// such sessions, if any: a live session is renewed through the log after each claim, and a dead one
// ends after its TTL. Sessions that the voters keep alive may be very many, so the newer ones lose
// the waits until the older ones have reached their limits. That is safe, because a silence is a lower bound.
func (ab *applyBatch) foldWaits() {
	folded := 0
	for s := range ab.state.sessionsByAge.all {
		if s.keeper == keptByVoters && folded >= maxFolded {
			continue
		}
		if life := ab.state.lifeOf(s); life != s.life {
			s.life = life
			ab.markSession(s)
			folded++
		}
	}
	for _, w := range ab.state.waits {
		ab.delete(ab.gen.idKey(ab.key[:0], kindClaimWait, uint64(w.last)))
	}
	ab.state.waits = nil
}

func decodeClaimWait(rest, value []byte) (claimWait, error) {
	last, _, err := parseNumbers(rest, 1)
	if err != nil {
		return claimWait{}, err
	}
	r := newReader(value)
	w := claimWait{Token(last), r.duration(SessionLimit(MaxTTL))}
	r.corrupt = r.corrupt || w.last == 0 || w.waited == 0
	return w, r.finish("wait")
}

func (l loader) claimWait(rest, value []byte) error {
	w, err := decodeClaimWait(rest, value)
	if err != nil {
		return err
	}
	if len(l.state.waits) == maxWaits {
		return fmt.Errorf("%w: more than %d waits", ErrCorrupt, maxWaits)
	}
	l.state.waits = append(l.state.waits, w)
	return l.checkToken(w.last)
}

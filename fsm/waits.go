package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// maxWaits is the number of waits that are stored before they are folded into the sessions.
const maxWaits = 64

// A wait records how long a claimer waited before its claim replaced the one with token last. It
// adds to the silence of each session that the log has not heard of since; see Life.Claimed. With
// very many sessions, updating each would outlast the claim's lease, and the shard would never get
// an owner. So the wait is written once and added when a session is read.
type wait struct {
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

// waited notes the wait of a claim that replaces the one with token last.
func (t *txn) waited(last Token, waited time.Duration) {
	waited = min(waited, SessionLimit(MaxTTL)) // no silence is longer
	if waited == 0 || last == 0 || t.st.order.len() == 0 {
		return // nothing to add, or no session that it is added to
	}
	if len(t.st.waits) == maxWaits {
		t.settle()
	}
	t.st.waits = append(t.st.waits, wait{last, waited})
	t.val = binary.AppendUvarint(append(t.val[:0], layout), uint64(waited))
	t.set(t.sp.number(t.key[:0], kindWait, uint64(last)))
}

// settle folds the waits into the sessions that they apply to, and drops them. There are few such
// sessions, if any: a live session is renewed through the log after each claim, and a dead one ends
// after its TTL.
func (t *txn) settle() {
	for s := range t.st.order.all {
		if life := t.st.lifeOf(s); life != s.life {
			s.life = life
			t.markSession(s)
		}
	}
	for _, w := range t.st.waits {
		t.unset(t.sp.number(t.key[:0], kindWait, uint64(w.last)))
	}
	t.st.waits = nil
}

func decodeWait(rest, value []byte) (wait, error) {
	last, _, err := parseNumbers(rest, 1)
	if err != nil {
		return wait{}, err
	}
	r := read(value)
	w := wait{Token(last), r.duration(SessionLimit(MaxTTL))}
	r.bad = r.bad || w.last == 0 || w.waited == 0
	return w, r.done("wait")
}

func (l loader) wait(rest, value []byte) error {
	w, err := decodeWait(rest, value)
	if err != nil {
		return err
	}
	if len(l.st.waits) == maxWaits {
		return fmt.Errorf("%w: more than %d waits", ErrCorrupt, maxWaits)
	}
	l.st.waits = append(l.st.waits, w)
	return l.minted(w.last)
}

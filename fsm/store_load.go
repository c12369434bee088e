package fsm

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// load reads a generation into memory, except for the config records and their history, and also
// returns the applied index. It validates everything it reads. For state that this package cannot
// have written it returns ErrCorrupt, never a partial state.
func load(r pebble.Reader, gen generationPrefix, maxVersion uint32) (*state, uint64, error) {
	c, err := readCounters(r, gen)
	if err != nil {
		return nil, 0, err
	}
	if c.version > maxVersion {
		return nil, 0, fmt.Errorf("%w: state has version %d, this machine knows up to %d", errVersion, c.version, maxVersion)
	}
	applied, err := readApplied(r, gen)
	if err != nil {
		return nil, 0, err
	}
	l := loader{newState(c.version, c.tokens), map[Token]uint32{}}
	l.state.counters = c
	l.state.cleanups, err = readCleanups(r, gen, c)
	if err != nil {
		return nil, 0, err
	}
	if err := eachBetween(r, gen.key(nil, kindApplied+1), gen.key(nil, kindRecord), l.add); err != nil {
		return nil, 0, err
	}
	if err := eachBetween(r, gen.key(nil, kindEphemeral), gen.key(nil, kindEphemeral+1), l.ephemeral); err != nil {
		return nil, 0, err
	}
	if err := errors.Join(l.finish(), l.checkCleanups()); err != nil {
		return nil, 0, err
	}
	return l.state, applied, nil
}

// A loader builds a state from stored records in key order, in which sessions come before
// everything that is attached to them.
type loader struct {
	state *state
	dead  map[Token]uint32 // number of records of each unfinished cleanup
}

func (l loader) add(suffix, value []byte) error {
	rest := suffix[1:]
	switch suffix[0] {
	case kindClaim:
		c, err := decodeClaim(value)
		l.state.claim = c
		return errors.Join(err, l.checkToken(c.Token))
	case kindCounters:
		return nil // load has read them
	case kindCleanup:
		if l.state.counters.cleanups > 0 {
			return nil // load has read them
		}
	case kindPassed:
		var err error
		l.state.passed, err = decodePassed(value)
		return err
	case kindTimeMark:
		return l.timeMark(rest, value)
	case kindClaimWait:
		return l.claimWait(rest, value)
	case kindSession:
		return l.session(rest, value)
	case kindResult:
		return l.result(rest, value)
	case kindClaimant:
		return l.claimant(rest, value)
	case kindPermits:
		return l.permits(rest, value)
	case kindLockDelay:
		return l.lockDelay(rest, value)
	case kindJob:
		return l.job(rest, value)
	}
	return fmt.Errorf("%w: unknown kind %q", ErrCorrupt, suffix[0])
}

// checkToken rejects a token above the counter, because that token would be minted again.
func (l loader) checkToken(t Token) error {
	if t > l.state.counters.tokens {
		return fmt.Errorf("%w: token %d is above the counter's %d", ErrCorrupt, t, l.state.counters.tokens)
	}
	return nil
}

func (l loader) session(rest, value []byte) error {
	id, _, err := parseNumbers(rest, 1)
	if err != nil {
		return err
	}
	s, err := decodeSession(Token(id), value)
	if err != nil {
		return err
	}
	if err := errors.Join(l.checkToken(s.id), l.checkToken(s.life.Heard)); err != nil {
		return err
	}
	if l.state.nonces[s.nonce] != nil {
		return fmt.Errorf("%w: session %d has the nonce of another session", ErrCorrupt, id)
	}
	l.state.addSession(s)
	return nil
}

func (l loader) result(rest, value []byte) error {
	id, first, err := parseNumbers(rest, 2)
	if err != nil {
		return err
	}
	rs, err := decodeResultBatch(first, value)
	if err != nil {
		return err
	}
	s := l.state.sessions[Token(id)]
	b := &resultBatch{session: s, first: first, stored: true}
	for _, r := range rs {
		if s == nil || r.seq <= s.low {
			continue // acknowledged since
		}
		if _, twice := s.findResult(r.seq); twice {
			return fmt.Errorf("%w: two results %d of session %d", ErrCorrupt, r.seq, id)
		}
		r.batch = b
		s.insertResult(r)
	}
	if b.live == 0 {
		return fmt.Errorf("%w: result %d of session %d has no session or was acknowledged", ErrCorrupt, first, id)
	}
	return nil
}

// ephemeral counts a record that is attached to a session.
func (l loader) ephemeral(suffix, _ []byte) error {
	if len(suffix) <= 1+8 {
		return fmt.Errorf("%w: index key of %d bytes", ErrCorrupt, len(suffix))
	}
	id, _, err := parseNumbers(suffix[1:1+8], 1)
	if l.state.cleanups.bySession[Token(id)] != nil {
		l.dead[Token(id)]++
		return err
	}
	s := l.state.sessions[Token(id)]
	if s == nil {
		return errors.Join(err, fmt.Errorf("%w: record %q is attached to session %d, which does not exist", ErrCorrupt, suffix[1+8:], id))
	}
	s.ephemeral++
	return err
}

// checkCleanups checks that each cleanup belongs to an ended session and has counted its records.
func (l loader) checkCleanups() error {
	for sc := range l.state.cleanups.order.all {
		if l.state.sessions[sc.session] != nil || l.dead[sc.session] != sc.remaining {
			return fmt.Errorf("%w: end of session %d, which is alive or does not have %d records", ErrCorrupt, sc.session, sc.remaining)
		}
		if err := l.checkToken(sc.session); err != nil {
			return err
		}
	}
	return nil
}

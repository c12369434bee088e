package fsm

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// load reads a space into memory, except for the config records and their history, and also returns
// the applied index. It validates everything it reads. For state that this package cannot have
// written it returns ErrCorrupt, never a partial state.
func load(r pebble.Reader, sp space, maxVersion uint32) (*state, uint64, error) {
	c, err := readCounters(r, sp)
	if err != nil {
		return nil, 0, err
	}
	if c.version > maxVersion {
		return nil, 0, fmt.Errorf("%w: state has version %d, this machine knows up to %d", ErrVersion, c.version, maxVersion)
	}
	applied, err := readApplied(r, sp)
	if err != nil {
		return nil, 0, err
	}
	l := loader{newState(c.version, c.tokens), map[Token]uint32{}}
	l.st.counters = c
	if l.st.endings, err = readEndings(r, sp, c); err != nil {
		return nil, 0, err
	}
	if err := eachBetween(r, sp.start(nil, kindApplied+1), sp.start(nil, kindRecord), l.record); err != nil {
		return nil, 0, err
	}
	if err := eachBetween(r, sp.start(nil, kindEphemeral), sp.start(nil, kindEphemeral+1), l.ephemeral); err != nil {
		return nil, 0, err
	}
	if err := errors.Join(l.finish(), l.checkEndings()); err != nil {
		return nil, 0, err
	}
	return l.st, applied, nil
}

// A loader builds a state from stored records in key order, in which sessions come before
// everything that is attached to them.
type loader struct {
	st   *state
	dead map[Token]uint32 // number of records of each unfinished ending
}

func (l loader) record(suffix, value []byte) error {
	rest := suffix[1:]
	switch suffix[0] {
	case kindClaim:
		c, err := decodeClaim(value)
		l.st.claim = c
		return errors.Join(err, l.minted(c.Token))
	case kindCounters:
		return nil // load has read them
	case kindEnding:
		if l.st.counters.endings > 0 {
			return nil // load has read them
		}
	case kindPassed:
		var err error
		l.st.passed, err = decodePassed(value)
		return err
	case kindWait:
		return l.wait(rest, value)
	case kindSession:
		return l.session(rest, value)
	case kindResult:
		return l.result(rest, value)
	case kindClaimant:
		return l.claimant(rest, value)
	case kindTotal:
		return l.total(rest, value)
	case kindClosure:
		return l.closure(rest, value)
	case kindJob:
		return l.job(rest, value)
	}
	return fmt.Errorf("%w: unknown kind %q", ErrCorrupt, suffix[0])
}

// minted rejects a token above the counter, because that token would be minted again.
func (l loader) minted(t Token) error {
	if t > l.st.counters.tokens {
		return fmt.Errorf("%w: token %d is above the counter's %d", ErrCorrupt, t, l.st.counters.tokens)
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
	if err := errors.Join(l.minted(s.id), l.minted(s.life.Heard)); err != nil {
		return err
	}
	if l.st.nonces[s.nonce] != nil {
		return fmt.Errorf("%w: session %d has another's nonce", ErrCorrupt, id)
	}
	l.st.add(s)
	return nil
}

func (l loader) result(rest, value []byte) error {
	id, first, err := parseNumbers(rest, 2)
	if err != nil {
		return err
	}
	rs, err := decodeBundle(first, value)
	if err != nil {
		return err
	}
	s := l.st.sessions[Token(id)]
	b := &bundle{session: s, first: first, stored: true}
	for _, r := range rs {
		if s == nil || r.seq <= s.low {
			continue // acknowledged since
		}
		if _, twice := s.find(r.seq); twice {
			return fmt.Errorf("%w: two results %d of session %d", ErrCorrupt, r.seq, id)
		}
		r.in = b
		s.keep(r)
	}
	if b.live == 0 {
		return fmt.Errorf("%w: result %d of session %d hangs on nothing", ErrCorrupt, first, id)
	}
	return nil
}

// ephemeral counts a record that is attached to a session.
func (l loader) ephemeral(suffix, _ []byte) error {
	if len(suffix) <= 1+8 {
		return fmt.Errorf("%w: index key of %d bytes", ErrCorrupt, len(suffix))
	}
	id, _, err := parseNumbers(suffix[1:1+8], 1)
	if l.st.endings.bySession[Token(id)] != nil {
		l.dead[Token(id)]++
		return err
	}
	s := l.st.sessions[Token(id)]
	if s == nil {
		return errors.Join(err, fmt.Errorf("%w: record %q goes with session %d, which is not there", ErrCorrupt, suffix[1+8:], id))
	}
	s.ephemeral++
	return err
}

// checkEndings checks that each ending belongs to an ended session and has counted its records.
func (l loader) checkEndings() error {
	for e := range l.st.endings.order.all {
		if l.st.sessions[e.session] != nil || l.dead[e.session] != e.left {
			return fmt.Errorf("%w: end of session %d, which is alive or does not have %d records", ErrCorrupt, e.session, e.left)
		}
		if err := l.minted(e.session); err != nil {
			return err
		}
	}
	return nil
}

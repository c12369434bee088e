package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// lockKey names a lock: equal names of different kinds never meet.
type lockKey struct {
	kind fsmpb.Lock_Kind
	name string
}

// lock is the queue of one name, of a mutex, a semaphore, an election or a job. One that nobody holds, nobody waits for
// and no grace closes does not exist. It may be free and waited for: by a claimant that wants other names as well.
type lock struct {
	key      lockKey
	name     []byte       // that of key, which all events share
	holders  []*claimant  // by token
	first    [1]*claimant // where holders is at first
	waiters  []*claimant  // by ticket: first come, first served
	permits  uint32       // total of a semaphore; zero: it is none
	closures []*closure   // by token; while there is one, nobody is granted
	unsorted int          // its position in ordered.unsorted; zero: it is in the tree
}

// claimant is who holds or waits, and for what. It has a place in the queue of each of its names, all under one ticket
// and then under one token.
//
// Tickets come from the shard's one counter and are taken in one entry for all names, so every queue is in the order of
// tickets. Hence nothing that waits can wait for itself in a circle: the claimant with the smallest ticket is the
// first in all its queues, so it waits for holders only. In whatever order names are given, the engine has no deadlock, as long as holders
// wait for nobody: one that asks for a further name may come to stand behind who waits for the name it has.
type claimant struct {
	session *session
	seq     uint64
	locks   []*lock  // in the order of the operation that asked for them
	first   [1]*lock // where locks is, unless there are several
	ticket  Token    // place in the order of arrival
	token   Token    // of the grant; zero: it waits
	mode    fsmpb.Lock_Mode
	value   []byte // shared with readers and never changed in place
	maxHold time.Duration
	grace   time.Duration
	started bool // the holder knows of the grant
	revoke  bool // the holder was asked to give up
	gone    bool // neither holds nor waits any more
	stored  bool // the storage has it, maybe as it was before
	dirty   int  // its place in writeBehind.claimants
}

// closure keeps a name closed after the death of a holder that asked for a grace.
type closure struct {
	lock  *lock
	token Token // of the dead grant
	grace time.Duration
	over  bool
}

func (l *lock) position() *int     { return &l.unsorted }
func (c *claimant) position() *int { return &c.dirty }

func (c *claimant) isGone() bool { return c.gone }
func (x *closure) isGone() bool  { return x.over }

func byToken(c *claimant, t Token) int  { return cmp.Compare(c.token, t) }
func byTicket(c *claimant, t Token) int { return cmp.Compare(c.ticket, t) }
func closureAt(c *closure, t Token) int { return cmp.Compare(c.token, t) }

func (a lockKey) compare(b lockKey) int {
	if a.kind != b.kind {
		return cmp.Compare(a.kind, b.kind)
	}
	return strings.Compare(a.name, b.name) // reads them once, cmp.Compare up to four times
}

// admits reports whether a claimant of that mode may hold the lock beside those that do, but for one of them that is
// about to leave, if any. It is the whole difference between kinds of locks.
func (l *lock) admits(mode fsmpb.Lock_Mode, leaving *claimant) bool {
	n := len(l.holders)
	if leaving != nil {
		n--
	}
	switch {
	case len(l.closures) > 0:
		return false
	case mode == fsmpb.Lock_PERMIT:
		return n < int(l.permits)
	case mode == fsmpb.Lock_SHARED:
		return n == 0 || l.holders[0].mode == fsmpb.Lock_SHARED
	}
	return n == 0
}

// free reports whether a claimant of that mode that comes now is granted at once.
func (l *lock) free(mode fsmpb.Lock_Mode) bool { return len(l.waiters) == 0 && l.admits(mode, nil) }

// grantable reports whether a waiter's time has come: it is the first in all its queues, and all admit it.
func (c *claimant) grantable() bool {
	for _, l := range c.locks {
		if l.waiters[0] != c || !l.admits(c.mode, nil) {
			return false
		}
	}
	return true
}

// holder is who holds the lock under that token, nil if nobody does.
func (l *lock) holder(token Token) *claimant {
	i, ok := slices.BinarySearchFunc(l.holders, token, byToken)
	if !ok {
		return nil
	}
	return l.holders[i]
}

// remove takes a claimant off the lock.
func (l *lock) remove(c *claimant) {
	if i, ok := slices.BinarySearchFunc(l.holders, c.token, byToken); ok && l.holders[i] == c {
		l.holders = without(l.holders, i)
		return
	}
	if i, ok := slices.BinarySearchFunc(l.waiters, c.ticket, byTicket); ok && l.waiters[i] == c {
		l.waiters = without(l.waiters, i)
	}
}

// without is s without element i. It moves what is on the shorter side: most of what goes is among the first, and the others may be very many.
func without[T any](s []T, i int) []T {
	if i >= len(s)/2 {
		return slices.Delete(s, i, i+1)
	}
	copy(s[1:i+1], s[:i])
	clear(s[:1])
	return s[1:]
}

// purge takes all claimants that are gone off the lock, at once.
func (l *lock) purge() {
	l.holders = slices.DeleteFunc(l.holders, (*claimant).isGone)
	l.waiters = slices.DeleteFunc(l.waiters, (*claimant).isGone)
}

// pop takes the first waiter off the queue, without moving the others.
func (l *lock) pop() {
	l.waiters[0] = nil
	l.waiters = l.waiters[1:]
	if len(l.waiters) == 0 {
		l.waiters = nil
	}
}

// idle reports whether nothing is left of the lock.
func (l *lock) idle() bool { return len(l.holders) == 0 && len(l.waiters) == 0 && len(l.closures) == 0 }

// holder is who holds the name under that token, nil if nobody does.
func (st *state) holder(kind fsmpb.Lock_Kind, name []byte, token uint64) *claimant {
	l := st.locks[lockKey{kind, string(name)}]
	if l == nil || token == 0 {
		return nil
	}
	return l.holder(Token(token))
}

// at is the lock of that name, made if it does not exist. Then it keeps name.
func (st *state) at(kind fsmpb.Lock_Kind, name []byte) *lock {
	l := st.locks[lockKey{kind, string(name)}]
	if l == nil {
		l = &lock{key: lockKey{kind, string(name)}, name: name}
		l.holders = l.first[:0]
		st.locks[l.key] = l
		st.names.add(l)
	}
	return l
}

// A sessionRef is a claimant in its session. It has the claimant's seq once more, so that a search reads nothing else.
type sessionRef struct {
	seq uint64
	*claimant
}

// refAt is the position of operation seq among the session's refs, and whether it is there.
func (s *session) refAt(seq uint64) (int, bool) {
	if n := len(s.refs); n == 0 || s.refs[n-1].seq < seq {
		return n, false // the usual case of a new one
	}
	return slices.BinarySearchFunc(s.refs, seq, func(r sessionRef, seq uint64) int { return cmp.Compare(r.seq, seq) })
}

// refer enters a claimant in its session, in order of seq.
func (s *session) refer(c *claimant) {
	i, _ := s.refAt(c.seq)
	s.refs = slices.Insert(s.refs, i, sessionRef{c.seq, c})
}

// unrefer drops a claimant.
func (s *session) unrefer(c *claimant) {
	if i, ok := s.refAt(c.seq); ok {
		s.refs = without(s.refs, i)
	}
}

// purge drops all claimants that are gone, at once.
func (s *session) purge() { s.refs = slices.DeleteFunc(s.refs, sessionRef.isGone) }

// ref is what operation seq holds or waits for, nil if nothing.
func (s *session) ref(seq uint64) *claimant {
	i, ok := s.refAt(seq)
	if !ok {
		return nil
	}
	return s.refs[i].claimant
}

package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A lockKey names a lock. Each kind has its own namespace.
type lockKey struct {
	kind fsmpb.Lock_Kind
	name string
}

// A lock is the queue of one name: a mutex, a semaphore, an election or a job. It exists only while
// it has a holder, a waiter or a lock-delay. A free lock can have a waiter that also needs other
// names.
type lock struct {
	key         lockKey
	name        []byte       // key.name, shared by all events
	holders     []*claimant  // by token
	inline      [1]*claimant // initial backing array of holders
	waiters     []*claimant  // by ticket: first come, first served
	permits     uint32       // total of a semaphore; zero for other locks
	delays      []*lockDelay // by token; nothing is granted while there is a lock-delay
	unsortedPos int          // position in lockIndex.unsorted; zero if the lock is in the tree
}

// A claimant is a holder or a waiter. It has a place in the queue of each of its names, all under
// one ticket and later under one token.
//
// Tickets come from the shard's single counter, and a claimant joins all its queues in one entry,
// so every queue is in ticket order. Waiters therefore cannot form a cycle: the claimant with the
// smallest ticket is first in all its queues and waits only for holders. So the engine cannot
// deadlock, whatever the order of names, provided that holders wait for nothing. A holder that asks
// for another name may end up behind a waiter for the name that it holds.
type claimant struct {
	session  *session
	seq      uint64
	locks    []*lock  // in the order of the operation that asked for them
	inline   [1]*lock // backing array of locks for a single name
	ticket   Token    // place in the order of arrival
	token    Token    // of the grant; zero: it waits
	mode     fsmpb.Lock_Mode
	value    []byte // shared with readers and never changed in place
	maxHold  time.Duration
	grace    time.Duration
	started  bool // the holder knows of the grant
	revoke   bool // the holder was asked to release
	gone     bool // neither holds nor waits any more
	stored   bool // the storage has it, possibly in an older form
	dirtyPos int  // position in writeBehind.claimants
}

// A lockDelay blocks all grants of a name after the death of a holder that asked for a grace
// period. Only a log entry ends the delay.
type lockDelay struct {
	lock  *lock
	token Token // of the dead grant
	grace time.Duration
	ended bool
}

func (l *lock) position() *int     { return &l.unsortedPos }
func (c *claimant) position() *int { return &c.dirtyPos }

func (c *claimant) isGone() bool  { return c.gone }
func (d *lockDelay) isGone() bool { return d.ended }

func byToken(c *claimant, t Token) int       { return cmp.Compare(c.token, t) }
func byTicket(c *claimant, t Token) int      { return cmp.Compare(c.ticket, t) }
func delayByToken(d *lockDelay, t Token) int { return cmp.Compare(d.token, t) }

func (a lockKey) compare(b lockKey) int {
	if a.kind != b.kind {
		return cmp.Compare(a.kind, b.kind)
	}
	return strings.Compare(a.name, b.name) // reads them once, cmp.Compare up to four times
}

// admits reports whether a claimant of that mode may hold the lock alongside the current holders,
// not counting leaving, which may be nil. This is the only way in which the modes differ.
func (l *lock) admits(mode fsmpb.Lock_Mode, leaving *claimant) bool {
	n := len(l.holders)
	if leaving != nil {
		n--
	}
	switch {
	case len(l.delays) > 0:
		return false
	case mode == fsmpb.Lock_PERMIT:
		return n < int(l.permits)
	case mode == fsmpb.Lock_SHARED:
		return n == 0 || l.holders[0].mode == fsmpb.Lock_SHARED
	}
	return n == 0
}

// isFree reports whether a new claimant of that mode would be granted the lock at once.
func (l *lock) isFree(mode fsmpb.Lock_Mode) bool { return len(l.waiters) == 0 && l.admits(mode, nil) }

// grantable reports whether a waiter is first in all its queues and all its locks admit it.
func (c *claimant) grantable() bool {
	for _, l := range c.locks {
		if l.waiters[0] != c || !l.admits(c.mode, nil) {
			return false
		}
	}
	return true
}

// holder returns the lock's holder with that token, or nil.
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
		l.holders = removeAt(l.holders, i)
		return
	}
	if i, ok := slices.BinarySearchFunc(l.waiters, c.ticket, byTicket); ok && l.waiters[i] == c {
		l.waiters = removeAt(l.waiters, i)
	}
}

// removeAt removes element i from s. It shifts the shorter side, because most removals are near the
// front and s may be very long.
func removeAt[T any](s []T, i int) []T {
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

// A queueSlot is a claimant's place among the holders or waiters of one lock.
type queueSlot struct {
	lock     *lock
	claimant *claimant
}

// maxSingleRemovals is the number of claimants up to which removing each is cheaper than a purge,
// which visits every claimant of the lock.
const maxSingleRemovals = 16

// removeFromQueues takes claimants that are gone off their locks, and returns those locks sorted by
// key.
func removeFromQueues(slots []queueSlot) (locks []*lock) {
	slices.SortFunc(slots, func(a, b queueSlot) int { return byKey(a.lock, b.lock) })
	for len(slots) > 0 {
		l, n := slots[0].lock, 1
		for n < len(slots) && slots[n].lock == l {
			n++
		}
		if n > maxSingleRemovals {
			l.purge()
		} else {
			for _, p := range slots[:n] {
				l.remove(p.claimant)
			}
		}
		locks, slots = append(locks, l), slots[n:]
	}
	return locks
}

// popWaiter takes the first waiter off the queue, without moving the others.
func (l *lock) popWaiter() {
	l.waiters[0] = nil
	l.waiters = l.waiters[1:]
	if len(l.waiters) == 0 {
		l.waiters = nil
	}
}

// isIdle reports whether nothing is left of the lock.
func (l *lock) isIdle() bool { return len(l.holders) == 0 && len(l.waiters) == 0 && len(l.delays) == 0 }

// holder returns the name's holder with that token, or nil.
func (st *state) holder(kind fsmpb.Lock_Kind, name []byte, token uint64) *claimant {
	l := st.locks[lockKey{kind, string(name)}]
	if l == nil || token == 0 {
		return nil
	}
	return l.holder(Token(token))
}

// getOrCreateLock returns the lock with that name, creating it if necessary. A new lock retains
// name.
func (st *state) getOrCreateLock(kind fsmpb.Lock_Kind, name []byte) *lock {
	l := st.locks[lockKey{kind, string(name)}]
	if l == nil {
		l = &lock{key: lockKey{kind, string(name)}, name: name}
		l.holders = l.inline[:0]
		st.locks[l.key] = l
		st.lockIndex.add(l)
	}
	return l
}

// A claimantRef is a session's reference to a claimant. It repeats the claimant's seq, so that a
// search follows no pointers.
type claimantRef struct {
	seq uint64
	*claimant
}

// findClaimant returns the position of operation seq in s.claimants, and whether it is there.
func (s *session) findClaimant(seq uint64) (int, bool) {
	if n := len(s.claimants); n == 0 || s.claimants[n-1].seq < seq {
		return n, false // the usual case of a new one
	}
	return slices.BinarySearchFunc(s.claimants, seq, func(r claimantRef, seq uint64) int { return cmp.Compare(r.seq, seq) })
}

// addClaimant adds a claimant to its session, in order of seq.
func (s *session) addClaimant(c *claimant) {
	i, _ := s.findClaimant(c.seq)
	s.claimants = slices.Insert(s.claimants, i, claimantRef{c.seq, c})
}

// removeClaimant removes a claimant from its session.
func (s *session) removeClaimant(c *claimant) {
	if i, ok := s.findClaimant(c.seq); ok {
		s.claimants = removeAt(s.claimants, i)
	}
}

// purge drops all claimants that are gone, at once.
func (s *session) purge() { s.claimants = slices.DeleteFunc(s.claimants, claimantRef.isGone) }

// claimant returns the claimant of operation seq, or nil.
func (s *session) claimant(seq uint64) *claimant {
	i, ok := s.findClaimant(seq)
	if !ok {
		return nil
	}
	return s.claimants[i].claimant
}

package waiters

import (
	"slices"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard/query"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Limits of one page of locks.
const (
	locksPageSize      = 256
	maxListedParties   = 10_000 // holders of one lock, and likewise its waiters
	partyOverheadBytes = 64     // size of a holder or waiter without its value
)

// BlockerOfWaiter returns the party that a queued operation waits for, or nil.
func (tab *Table) BlockerOfWaiter(q *wire.Await) *wire.LockParty {
	return blockerParty(tab.machine().Blocker(fsm.Token(q.GetSession()), q.GetSeq()))
}

// BlockerOf returns the holder that caused a Lock operation to be refused or queued. The result is
// only a hint for error messages and admission; no grant may depend on it.
func (tab *Table) BlockerOf(op *fsmpb.Op, res *fsmpb.Result) *wire.LockParty {
	k := op.GetLock()
	if k == nil || res.GetStatus() != fsmpb.Result_HELD && res.GetStatus() != fsmpb.Result_QUEUED {
		return nil
	}
	m := tab.machine()
	for _, name := range append([][]byte{k.GetName()}, k.GetNames()...) {
		if p := blockerParty(m.Holder(k.GetKind(), name)); p != nil {
			return p
		}
	}
	return nil
}

func blockerParty(c fsm.Claimant, ok bool) *wire.LockParty {
	if !ok {
		return nil
	}
	return &wire.LockParty{Node: c.Node, Token: uint64(c.Token)}
}

// Locks returns one page of the locks that are in use.
func (tab *Table) Locks(q *wire.ListLocks) *wire.LocksPage {
	page := &wire.LocksPage{}
	found := tab.machine().Locks(fsmpb.Lock_LOCK, string(q.GetPrefix()), string(q.GetAfter()), locksPageSize)
	room := query.PageBytes
	for _, l := range found {
		if len(page.Locks) > 0 && listedSize(l) > room {
			break
		}
		info := &wire.LockInfo{Name: []byte(l.Name), Permits: l.Permits, Waiting: uint32(len(l.Waiters))}
		if len(l.Graces) > 0 {
			info.Closed = uint64(l.Graces[0].Token)
		}
		info.Holders = tab.parties(l.Holders[:min(len(l.Holders), maxListedParties)], &room)
		info.Waiters = tab.parties(l.Waiters[:min(len(l.Waiters), maxListedParties)], &room)
		page.Locks = append(page.Locks, info)
	}
	page.More = len(page.Locks) < len(found) || len(found) == locksPageSize
	return page
}

// listedSize returns the approximate size of a lock in a reply.
func listedSize(l fsm.LockState) int {
	n := partyOverheadBytes + len(l.Name)
	for _, c := range append(slices.Clip(l.Holders), l.Waiters...) {
		n += partyOverheadBytes + len(c.Value)
	}
	return n
}

// parties describes holders or waiters. It includes their values for as long as there is room.
func (tab *Table) parties(cs []fsm.Claimant, room *int) []*wire.LockParty {
	now := tab.clock.Now()
	var out []*wire.LockParty
	for _, c := range cs {
		p := &wire.LockParty{
			Node:   c.Node,
			Token:  uint64(c.Token),
			Age:    int64(tab.age(c, now)),
			Shared: c.Mode == fsmpb.Lock_SHARED,
		}
		*room -= partyOverheadBytes + len(c.Value)
		if *room >= 0 {
			p.Value = c.Value
		}
		out = append(out, p)
	}
	return out
}

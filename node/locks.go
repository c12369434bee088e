package node

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Limits on one page of a listing: the number of items and the approximate size in bytes.
const (
	locksPage   = 256
	pageBytes   = 1 << 20
	locksQueued = 10_000 // most holders, and most waiters, listed for one lock
	partyBytes  = 64     // size of a holder or waiter without its value
)

// A LockParty is a holder of a lock or a waiter for it. A waiter has no token.
type LockParty struct {
	Member Member
	Token  Token
	// Age is the time since the lock was granted or, for a waiter, requested. It is a lower bound,
	// because the shard's owner counts only the time of its own ownership.
	Age    time.Duration
	Value  []byte
	Shared bool // acquired or requested with RLock
}

// LockInfo describes the current state of a lock or semaphore. Permits is 0 for a lock.
type LockInfo struct {
	Name    string
	Permits int
	Holders []LockParty // at most 10,000
	Waiters []LockParty // in queue order; at most 10,000
	Waiting int         // total number of waiters
	// Closed is the token of a dead holder whose [LockOptions.Grace] keeps the lock unavailable, or
	// 0 if there is none. [Shard.ForceRelease] ends the Grace early.
	Closed Token
}

// Locks yields the shard's locks and semaphores whose names begin with prefix, in name order. It
// includes those that are held, awaited, or blocked by a [LockOptions.Grace].
//
// Locks are fetched in pages of up to 256. Each page is a consistent snapshot, read by the shard's
// owner under a valid lease. If the values of one lock exceed 1 MiB in total, some values are
// omitted.
//
// An error ends the sequence. It matches [ErrNoQuorum] or [ErrClosed].
func (s *Shard) Locks(ctx context.Context, prefix string) iter.Seq2[LockInfo, error] {
	return func(yield func(LockInfo, error) bool) {
		after := ""
		for {
			page, err := s.locks(ctx, prefix, after)
			if err != nil {
				yield(LockInfo{}, err)
				return
			}
			for _, l := range page.GetLocks() {
				if !yield(s.n.lockInfo(l), nil) {
					return
				}
				after = string(l.GetName())
			}
			if !page.GetMore() {
				return
			}
		}
	}
}

func (s *Shard) locks(ctx context.Context, prefix, after string) (*wire.LocksPage, error) {
	ctx, end, err := s.n.begin(ctx, true)
	if err != nil {
		return nil, fmt.Errorf("list locks: %w", err)
	}
	defer end()
	g, err := s.group(ctx)
	if err != nil {
		return nil, err
	}
	reply, _, err := g.ask(ctx, "list locks", &wire.OwnerRequest{Ask: &wire.OwnerRequest_ListLocks{ListLocks: &wire.ListLocks{Prefix: []byte(prefix), After: []byte(after)}}})
	return reply.GetLocks(), err
}

// locks returns one page of the locks that are in use.
func (o *ownership) locks(q *wire.ListLocks) *wire.LocksPage {
	page := &wire.LocksPage{}
	found := o.l.machine.Load().Locks(fsmpb.Lock_LOCK, string(q.GetPrefix()), string(q.GetAfter()), locksPage)
	room := pageBytes
	for _, l := range found {
		if len(page.Locks) > 0 && listed(l) > room {
			break
		}
		info := &wire.LockInfo{Name: []byte(l.Name), Permits: l.Permits, Waiting: uint32(len(l.Waiters))}
		if len(l.Graces) > 0 {
			info.Closed = uint64(l.Graces[0].Token)
		}
		info.Holders = o.parties(l.Holders[:min(len(l.Holders), locksQueued)], &room)
		info.Waiters = o.parties(l.Waiters[:min(len(l.Waiters), locksQueued)], &room)
		page.Locks = append(page.Locks, info)
	}
	page.More = len(page.Locks) < len(found) || len(found) == locksPage
	return page
}

// listed returns the approximate size of a lock in a reply.
func listed(l fsm.LockState) int {
	n := partyBytes + len(l.Name)
	for _, c := range append(slices.Clip(l.Holders), l.Waiters...) {
		n += partyBytes + len(c.Value)
	}
	return n
}

// parties describes holders or waiters. It includes their values for as long as there is room.
func (o *ownership) parties(cs []fsm.Claimant, room *int) []*wire.LockParty {
	now := o.l.now()
	var out []*wire.LockParty
	for _, c := range cs {
		p := &wire.LockParty{
			Node:   c.Node,
			Token:  uint64(c.Token),
			Age:    int64(o.age(c, now)),
			Shared: c.Mode == fsmpb.Lock_SHARED,
		}
		if *room -= partyBytes + len(c.Value); *room >= 0 {
			p.Value = c.Value
		}
		out = append(out, p)
	}
	return out
}

// age returns how long a claimant has been holding or waiting at now, as far as this owner knows.
func (o *ownership) age(c fsm.Claimant, now time.Duration) time.Duration {
	since := o.since
	// Tokens and tickets come from one counter, so the claimant arrived under this ownership. If
	// its time has not been recorded yet, it arrived a moment ago.
	if max(c.Token, c.Ticket) > o.token {
		since = now
	}
	return max(now-o.ages.since(waitKey{c.Session, c.Seq}, c.Token != 0, since), 0)
}

// lockInfo converts a reply into a LockInfo. It copies the values, because on the owner they belong
// to the state machine.
func (n *Node) lockInfo(l *wire.LockInfo) LockInfo {
	parties := func(ps []*wire.LockParty) []LockParty {
		var out []LockParty
		for _, p := range ps {
			out = append(out, LockParty{Member: n.memberOf(p.GetNode()), Token: Token(p.GetToken()), Age: time.Duration(p.GetAge()), Value: bytes.Clone(p.GetValue()), Shared: p.GetShared()})
		}
		return out
	}
	return LockInfo{Name: string(l.GetName()), Permits: int(l.GetPermits()), Holders: parties(l.GetHolders()), Waiters: parties(l.GetWaiters()), Waiting: int(l.GetWaiting()), Closed: Token(l.GetClosed())}
}

// ForceRelease ends the grant of name that has the token t, whichever node holds it. The grant can
// be a lock, a permit, a leadership or a job run, because no two grants in a shard share a token.
// If the holder has died, ForceRelease ends the grant's [LockOptions.Grace] instead. [Shard.Locks],
// [Shard.Observe] and [Shard.Jobs] report the tokens.
//
// ForceRelease is an operator's last resort. A reachable holder is notified within one round trip,
// but may be in the middle of its work. Only a token check at the resource keeps that holder out.
//
// ForceRelease returns [ErrNotHeld] if there is no such grant. Its other errors are those of
// [Shard.Put].
func (s *Shard) ForceRelease(ctx context.Context, name string, t Token) error {
	if err := checkName("force release", name); err != nil {
		return err
	}
	var err error
	for _, kind := range []fsmpb.Lock_Kind{fsmpb.Lock_LOCK, fsmpb.Lock_ELECTION, fsmpb.Lock_JOB} {
		var res *fsmpb.Result
		res, err = s.write(ctx, "force release", &fsmpb.Op{Kind: &fsmpb.Op_Force{Force: &fsmpb.Force{Kind: kind, Name: []byte(name), Token: uint64(t)}}})
		if err = heldOr("force release", name, res, err); !isAnswer(err, ErrNotHeld) {
			return err
		}
	}
	return err
}

// RequestRevoke asks the current holders of the named lock to release it, by closing their
// [Lock.Revoked] channels. It takes nothing from them. Holders of semaphore permits are not
// notified.
//
// RequestRevoke returns [ErrNotHeld] if the lock has no holder. Its other errors are those of
// [Shard.Put].
func (s *Shard) RequestRevoke(ctx context.Context, name string) error {
	if err := checkName("request revoke", name); err != nil {
		return err
	}
	res, err := s.write(ctx, "request revoke", &fsmpb.Op{Kind: &fsmpb.Op_RequestRevoke{RequestRevoke: &fsmpb.RequestRevoke{Name: []byte(name)}}})
	return heldOr("request revoke", name, res, err)
}

func heldOr(what, name string, res *fsmpb.Result, err error) error {
	if err == nil && res.GetStatus() == fsmpb.Result_NOT_HELD {
		return fmt.Errorf("%s of %q: %w", what, name, ErrNotHeld)
	}
	return err
}

package node

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/wire"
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
// An error ends the sequence. It matches [ErrNoQuorum], [ErrTooLarge] or [ErrClosed].
func (s *Shard) Locks(ctx context.Context, prefix string) iter.Seq2[LockInfo, error] {
	return s.LocksAfter(ctx, prefix, "")
}

// LocksAfter is like [Shard.Locks], but yields only names greater than after. Use it to continue a
// listing.
func (s *Shard) LocksAfter(ctx context.Context, prefix, after string) iter.Seq2[LockInfo, error] {
	return func(yield func(LockInfo, error) bool) {
		if err := checkPrefix("list locks", prefix); err != nil {
			yield(LockInfo{}, err)
			return
		}
		after := after
		for {
			page, err := s.fetchLocksPage(ctx, prefix, after)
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

func (s *Shard) fetchLocksPage(ctx context.Context, prefix, after string) (_ *wire.LocksPage, err error) {
	defer s.observe(ctx, "list locks", prefix, false).End(&err)
	ctx, end, err := callctx.Begin(ctx, s.n.rt, true)
	if err != nil {
		return nil, fmt.Errorf("list locks: %w", err)
	}
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return nil, err
	}
	reply, err := g.router.AskForPage(ctx, "list locks", &wire.OwnerRequest{Ask: &wire.OwnerRequest_ListLocks{ListLocks: &wire.ListLocks{Prefix: []byte(prefix), After: []byte(after)}}}, after != "")
	return reply.GetLocks(), err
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
// and any other holder loses the grant within its session's TTL. The holder may be in the middle of
// its work. Only a token check at the resource keeps that holder out.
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
		err = notHeldError("force release", name, res, err)
		if !base.IsShardReply(err, ErrNotHeld) {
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
	return notHeldError("request revoke", name, res, err)
}

func notHeldError(what, name string, res *fsmpb.Result, err error) error {
	if err == nil && res.GetStatus() == fsmpb.Result_NOT_HELD {
		return fmt.Errorf("%s of %q: %w", what, name, ErrNotHeld)
	}
	return err
}

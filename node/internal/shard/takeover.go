package shard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// yieldLeadership transfers the shard's leadership to a node whose disk works, as far as Raft can
// do that without the local disk, and waits briefly for the transfer.
func (rep *Replica) yieldLeadership(ctx context.Context) {
	rep.failures.recordFailure(disk.ErrStalled)
	if rep.requestTransfer(disk.ErrStalled) {
		rep.failures.recordTransferRequest()
		rep.awaitLeadershipLoss(ctx, rep.rt.Timing().Election*11/10)
	}
}

// firstClaimRetryDelay is the delay after a new leader's first failed claim. The first claim often
// fails, because Raft cannot confirm a leader before an entry of its term is committed, which takes
// the disks a few milliseconds.
const firstClaimRetryDelay = time.Millisecond

// maxClaimElectionTimeouts is the number of election timeouts that a leader has to become the owner
// before it transfers the leadership.
const maxClaimElectionTimeouts = 5

// errLeaseFlapping is the reason for giving up a shard that this node repeatedly owns only briefly,
// as happens with a slow disk.
var errLeaseFlapping = errors.New("the lease expires repeatedly")

// errHandingOver is the reason for transferring the leadership of a shard that is being handed
// over.
var errHandingOver = errors.New("handing over")

// claimFailures records a node's failures to own a shard that it leads.
type claimFailures struct {
	// An ownership shorter than this, or than 4 s, does not count as a success. Set before the
	// struct is shared.
	minOwnership time.Duration

	mu           sync.Mutex    // guards the fields below
	lastErr      error         // error of the last claim; nil after a success
	transfers    int           // leadership transfers since the last lasting ownership
	tryingSince  time.Duration // start of the current run of claims or brief ownerships
	backoffUntil time.Duration
}

// recordFailure records a failed claim.
func (u *claimFailures) recordFailure(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastErr = err
}

// startBackoff records that the leadership is transferred at now. The node then refuses handovers
// of the shard for a backoff period, which grows each time.
func (u *claimFailures) startBackoff(now time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.backoffUntil = now + min(RetryMove<<min(u.transfers, 16), MaxRetryMove)
	u.transfers++
}

// recordTransferRequest records that another replica was asked to lead, so that the next request
// goes to a different one.
func (u *claimFailures) recordTransferRequest() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.transfers++
}

// beginAttempt records that the node starts claiming the shard at now. Its previous ownership began
// at last. It returns since when the node has been trying without success. A brief ownership does
// not count as a success.
func (u *claimFailures) beginAttempt(now, last time.Duration) (since time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if last == 0 || now-last > max(u.minOwnership, 2*StableFor) || u.tryingSince == 0 {
		u.tryingSince = now
	}
	return u.tryingSince
}

// recordOwnershipEnd records that an ownership has ended after the duration d.
func (u *claimFailures) recordOwnershipEnd(d time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if d > max(u.minOwnership, 2*StableFor) {
		u.transfers = 0
	}
}

// recordSuccess records that the node owns the shard.
func (u *claimFailures) recordSuccess() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastErr, u.backoffUntil = nil, 0
}

// inBackoff reports whether the node is in backoff after giving up the leadership.
func (u *claimFailures) inBackoff(now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return now < u.backoffUntil
}

// transferCount returns the number of leadership transfers since the last lasting ownership.
func (u *claimFailures) transferCount() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.transfers
}

func (u *claimFailures) reason() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.lastErr == nil {
		return ""
	}
	return u.lastErr.Error()
}

// lead claims the shard until this node owns it or is no longer the leader in term. Failed claims
// are retried with exponential backoff. If that takes too long, the leadership is transferred to
// another replica, because a leader that does not own the shard is worse than no leader.
func (rep *Replica) lead(ctx context.Context, term uint64) {
	minPause := max(rep.rt.Timing().Election/20, 10*time.Millisecond)
	pause := firstClaimRetryDelay
	leaderSince := rep.now()
	began := leaderSince
	if o := rep.ownership.Load(); o != nil && !o.Good() {
		began = rep.failures.beginAttempt(leaderSince, o.startedAt)
		if leaderSince-began > max(maxClaimElectionTimeouts*rep.rt.Timing().Election, 4*StableFor) {
			began = rep.failures.beginAttempt(leaderSince, 0)
			// Record a reason for Status, since the last claim itself succeeded.
			rep.failures.recordFailure(errLeaseFlapping)
			rep.giveUpLeadership(ctx, errLeaseFlapping)
		}
	}
	for ctx.Err() == nil && owner.Leads(rep.View(), term) {
		if o := rep.ownership.Load(); o != nil && o.Good() && o.term.Load() == term {
			if rep.needsResize() {
				o.resize()
			}
			return // The ownership's own goroutine confirms the lease.
		}
		if rep.store.Stalled() {
			rep.yieldLeadership(ctx)
			began, pause = rep.now(), minPause
		} else if rep.suppression.active(rep.now()) {
			// Delay the transfer: the other replicas may also be shutting down. Wait for a running
			// callback too, but at most SessionTTL/4, because no session is renewed while the shard
			// has no owner.
			idle := rep.now() - leaderSince
			transferDue := rep.suppression.leavingWithoutHandover() && idle >= minPause
			if transferDue && (idle >= rep.rt.Timing().SessionTTL/4 || !rep.workers.Lingers(rep.local)) {
				rep.giveUpLeadership(ctx, errHandingOver)
			}
			began, pause = rep.now(), minPause
		} else {
			err := rep.claim(ctx, term)
			if err == nil {
				rep.failures.recordSuccess()
				return
			}
			if !errors.Is(err, errClaimAborted) {
				rep.rt.Stats.ClaimsFailed.Add(1)
				rep.failures.recordFailure(err)
			}
			if rep.now()-began > maxClaimElectionTimeouts*rep.rt.Timing().Election {
				rep.giveUpLeadership(ctx, err)
				return
			}
		}
		syncx.Sleep(ctx, pause)
		pause = syncx.Backoff(pause, 0, rep.rt.Timing().Election/2)
	}
}

// giveUpLeadership transfers the leadership to another replica because this node cannot own the
// shard, and waits for the transfer. If the leadership stays, this node keeps trying to claim the
// shard.
func (rep *Replica) giveUpLeadership(ctx context.Context, why error) {
	if !rep.requestTransfer(why) {
		return
	}
	rep.failures.startBackoff(rep.now())
	if rep.awaitLeadershipLoss(ctx, rep.rt.Timing().Election*11/10) {
		rep.rt.Stats.LeadershipsGivenUp.Add(1)
	}
}

// requestTransfer asks another replica to lead, rotating through the candidates on successive
// calls. It reports whether a replica was asked.
func (rep *Replica) requestTransfer(why error) bool {
	var others []uint64
	// The number of candidates in the layout. They come first; the rest are about to be replaced.
	wanted := 0
	for _, r := range rep.transferTargets(why) {
		others = append(others, r.GetId())
		if rep.local.Wanted(r.GetId()) {
			wanted++
		}
	}
	first := rep.failures.transferCount()
	// All candidates in the layout have been asked in vain.
	if wanted > 0 && wanted < len(others) && first%(wanted+1) == wanted {
		others, wanted = slices.Concat(others[wanted:], others[:wanted]), 0
	}
	for i, to := range others {
		if i < wanted {
			to = others[(first+i)%wanted]
		}
		level := hclog.Warn
		if errors.Is(why, disk.ErrStalled) || errors.Is(why, errHandingOver) {
			// The cause was already logged, and the request may be repeated many times.
			level = hclog.Debug
		}
		rep.rt.Log.Log(level, "transferring leadership", "shard", rep.local.ID, "replica", to, "err", why)
		if err := rep.raft.Transfer(rep.local.ID, to); err == nil {
			return true
		}
	}
	return false
}

// transferTargets returns the voters that may be asked to lead. The first request goes to a fit
// node. A leader that cannot own the shard does not trust its own gossip, in which a slow network
// makes every peer look dead.
func (rep *Replica) transferTargets(why error) []*wire.Replica {
	var fit, staying, doubtful []*wire.Replica
	for _, r := range rep.otherVoters() {
		switch m, _ := rep.peers.Gossip.Member(r.GetNode()); {
		case !peer.Willing(m):
		case rep.peers.Available(m):
			staying = append(staying, r)
			if !fitness.UnfitForShards(m) {
				fit = append(fit, r)
			}
		case !errors.Is(why, errHandingOver):
			doubtful = append(doubtful, r)
		}
	}
	switch {
	case len(fit) > 0 && rep.failures.transferCount() == 0:
		return fit
	case len(staying) > 0:
		return staying
	}
	return doubtful
}

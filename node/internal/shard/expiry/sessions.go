package expiry

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// An owner checks for due sessions when the earliest deadline arrives, but within these minimum and
// maximum intervals. The regular tick also lets the owner measure how late it is running. It pauses
// while no deadline is near.
const (
	minExpiryInterval = 5 * time.Millisecond
	maxExpiryInterval = 100 * time.Millisecond
	nearDeadline      = 500 * time.Millisecond
	longestPause      = 10 * time.Second
)

// maxEphemeralPerExpiry limits the number of ephemeral records in the sessions that an owner ends
// at once, unless a single session has more. It equals the number of records that one entry may
// delete by key.
const maxEphemeralPerExpiry = 64 * commit.MaxBytes / fsm.MaxValue

// loop expires sessions that are no longer renewed, and checkpoints those that have been idle for
// long.
func (r *sessionTracker) loop(ctx context.Context) {
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		// Time that the loop spent waiting for its own entries does not count as lateness, because
		// renewals were served meanwhile.
		from := r.rt.Clock.Now()
		wait := r.untilNext(from)
		t.Reset(wait)
		var sooner <-chan struct{}
		if wait > maxExpiryInterval {
			sooner = r.deadlines.sooner
		}
		select {
		case <-t.C:
		case <-sooner:
		case <-ctx.Done():
			return
		}
		now := r.rt.Clock.Now()
		r.recordLateness(now - from - wait)
		for ctx.Err() == nil && r.expireBatch(ctx, now) {
			now = r.rt.Clock.Now()
		}
		r.holds.expireDue(ctx, now, r.lateness())
	}
}

// untilNext returns how long to sleep before the next check.
func (r *sessionTracker) untilNext(now time.Duration) time.Duration {
	left := min(r.nextCheck(), r.holds.next()) - now
	// All shards tick at the same moments.
	if tick := env.UntilBeat(r.rt.Clock, nearDeadline); left-tick > nearDeadline {
		return tick + min(left-tick-nearDeadline, longestPause).Truncate(nearDeadline)
	}
	return max(min(left, env.UntilBeat(r.rt.Clock, maxExpiryInterval)), minExpiryInterval)
}

// nextCheck returns when the first session may be due. A renewal in memory does not reschedule its
// session, so nextCheck does that for the first few.
func (r *sessionTracker) nextCheck() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	for range min(len(r.deadlines.h), maxScanPerLock) {
		s := r.deadlines.h[0]
		if s.at >= r.nextLookLocked(s) {
			break
		}
		r.scheduleLocked(s)
	}
	return r.deadlines.next()
}

// recordLateness records how late the loop ran. A small delay is normal and is ignored, because it
// does not affect renewals that are waiting to be read.
func (r *sessionTracker) recordLateness(late time.Duration) {
	if late <= maxExpiryInterval {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totalLateness += late
}

func (r *sessionTracker) lateness() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.totalLateness
}

// expireBatch expires and checkpoints one batch of due sessions. It reports whether more may be
// due.
func (r *sessionTracker) expireBatch(ctx context.Context, now time.Duration) (more bool) {
	expired, promised, idle, more := r.due(now)
	if len(idle) > 0 {
		if q := r.checkpoint(idle, r.lastLogged(idle)); q != nil {
			// Whatever the outcome, the next renewals of these sessions go through the log.
			_, _ = q.Wait(ctx, nil)
		}
	}
	if len(promised) > 0 {
		expired = append(expired, r.confirmSilence(ctx, promised)...)
	}
	for _, ids := range r.splitByRecords(expired) {
		r.expire(ctx, ids)
	}
	return more
}

// splitByRecords splits expiring sessions into groups. Each group either stays within the limit on
// ephemeral records or consists of a single session.
func (r *sessionTracker) splitByRecords(ids []uint64) (parts [][]uint64) {
	from, records := 0, 0
	for i, id := range ids {
		n := EphemeralCount(r.owner.Machine(), id)
		records += n
		if i > from && records > maxEphemeralPerExpiry {
			parts = append(parts, ids[from:i])
			from, records = i, n
		}
	}
	if from < len(ids) {
		parts = append(parts, ids[from:])
	}
	return parts
}

// due returns the sessions that it has marked as expiring, those whose expiry depends on the voters, and
// those whose idle time should be checkpointed. It examines a limited number of sessions in one call.
func (r *sessionTracker) due(now time.Duration) (expired, promised []uint64, idle []fsm.Token, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.lease.Good(now) || r.owner.Leaving() {
		return nil, nil, nil, false
	}
	for range maxScanPerLock {
		s, ok := r.deadlines.popDue(now)
		if !ok {
			return expired, promised, idle, false
		}
		switch ended := owner.Expires(s.Session, now, r.totalLateness-s.latenessAtRenewal) && now >= r.nextLookLocked(s); {
		case ended && s.promised:
			promised = append(promised, uint64(s.id))
		case ended:
			s.Expiring = true
			expired = append(expired, uint64(s.id))
		case owner.Checkpoints(s.Session, now):
			idle = append(idle, s.id)
			r.deadlines.put(s, now+maxExpiryInterval) // Check again in case the checkpoint is not made.
		case s.Renewing:
			r.deadlines.put(s, now+maxExpiryInterval)
		default:
			r.scheduleLocked(s)
		}
		if len(expired)+len(promised) == commit.MaxSessions || len(idle) == commit.MaxSessions {
			break
		}
	}
	return expired, promised, idle, true
}

// lastLogged returns, for each session, the last sign of life that the log has recorded, or 0 if
// the session is gone.
func (r *sessionTracker) lastLogged(ids []fsm.Token) []fsm.Token {
	m := r.owner.Machine()
	heard := make([]fsm.Token, len(ids))
	for i, id := range ids {
		if s, ok := m.Session(id); ok {
			heard[i] = s.Heard
		}
	}
	return heard
}

// expire ends the given sessions. While the outcome is unknown, the sessions stay marked and are
// never renewed, and the expiry is retried.
func (r *sessionTracker) expire(ctx context.Context, ids []uint64) {
	r.rt.Log.Info("sessions expire", "shard", r.shard, "count", len(ids))
	unknown := false
	for ctx.Err() == nil {
		r.rt.Stats.Sessions.Expiries.Add(1)
		res, err := r.owner.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: ids, Expired: true}}})
		if err == nil && res.GetStatus() == fsmpb.Result_OK {
			r.rt.Stats.Sessions.Expired.Add(uint64(len(ids)))
			return
		}
		unknown = unknown || errors.Is(err, commit.ErrMaybe)
		if errors.Is(err, commit.ErrNotOwner) && !unknown {
			r.cancelExpiry(ids) // No attempt was appended to the log, so the sessions continue as before.
			return
		}
		syncx.Sleep(ctx, maxExpiryInterval)
	}
}

func (r *sessionTracker) cancelExpiry(ids []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if s := r.m[fsm.Token(id)]; s != nil {
			s.Expiring = false
			r.deadlines.put(s, r.rt.Clock.Now()+maxExpiryInterval)
		}
	}
}

package node

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// An owner checks for due sessions when the earliest deadline arrives, but within these minimum and
// maximum intervals. The regular tick also lets the owner measure how late it is running.
const (
	shortLook  = 5 * time.Millisecond
	expiryTick = 100 * time.Millisecond
)

// maxEphemeral limits the number of ephemeral records in the sessions that an owner ends at once,
// unless a single session has more. It equals the number of records that one entry may delete by
// key.
const maxEphemeral = 64 * maxGatherBytes / fsm.MaxValue

// loop expires sessions that are no longer renewed, and checkpoints those that have been idle for
// long.
func (r *renewals) loop(ctx context.Context) {
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		// Time that the loop spent waiting for its own entries does not count as lateness, because
		// renewals were served meanwhile.
		from := r.o.l.now()
		wait := r.untilNext(from)
		t.Reset(wait)
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		now := r.o.l.now()
		r.noteLateness(now - from - wait)
		for ctx.Err() == nil && r.round(ctx, now) {
			now = r.o.l.now()
		}
		r.o.bounds.end(ctx, now, r.lateness())
	}
}

// untilNext returns how long to sleep before the next check.
func (r *renewals) untilNext(now time.Duration) time.Duration {
	r.mu.Lock()
	next := r.agenda.next()
	r.mu.Unlock()
	tick := env.UntilBeat(r.o.l.g.n.env.Clock, expiryTick) // All shards tick at the same moments.
	return max(min(min(next, r.o.bounds.next())-now, tick), shortLook)
}

// noteLateness records how late the loop ran. A small delay is normal and is ignored, because it
// does not affect renewals that are waiting to be read.
func (r *renewals) noteLateness(late time.Duration) {
	if late <= expiryTick {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.late += late
}

func (r *renewals) lateness() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.late
}

// round expires and checkpoints one batch of due sessions. It reports whether more may be due.
func (r *renewals) round(ctx context.Context, now time.Duration) (more bool) {
	expired, silent, more := r.due(now)
	if len(silent) > 0 {
		if q := r.checkpoint(silent, r.heard(silent)); q != nil {
			// Whatever the outcome, the next renewals of these sessions go through the log.
			_, _ = q.wait(ctx, nil)
		}
	}
	for _, ids := range r.parts(expired) {
		r.expire(ctx, ids)
	}
	return more
}

// parts splits expiring sessions into groups. Each group either stays within the limit on ephemeral
// records or consists of a single session.
func (r *renewals) parts(ids []uint64) (parts [][]uint64) {
	from, records := 0, 0
	for i, id := range ids {
		n := r.o.ephemeral(id)
		if records += n; i > from && records > maxEphemeral {
			parts = append(parts, ids[from:i])
			from, records = i, n
		}
	}
	if from < len(ids) {
		parts = append(parts, ids[from:])
	}
	return parts
}

// ephemeral returns the number of ephemeral records attached to a session.
func (o *ownership) ephemeral(id uint64) int {
	s, _ := o.l.machine.Load().Session(fsm.Token(id))
	return s.Ephemeral
}

// due marks and returns the sessions to expire at now, and also returns those whose idle time
// should be checkpointed. It examines a limited number of sessions in one call.
func (r *renewals) due(now time.Duration) (expired []uint64, silent []fsm.Token, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.o.lease.Good(now) || r.o.leaving.Load() {
		return nil, nil, false
	}
	for range maxLook {
		s, ok := r.agenda.due(now)
		if !ok {
			return expired, silent, false
		}
		switch {
		case owner.Expires(s.Session, now, r.late-s.late):
			s.Expiring = true
			expired = append(expired, uint64(s.id))
		case owner.Checkpoints(s.Session, now):
			silent = append(silent, s.id)
			r.agenda.put(s, now+expiryTick) // Check again in case the checkpoint is not made.
		case s.Renewing:
			r.agenda.put(s, now+expiryTick)
		default:
			r.placeLocked(s)
		}
		if len(expired) == maxMany || len(silent) == maxMany {
			break
		}
	}
	return expired, silent, true
}

// heard returns, for each session, the last sign of life that the log has recorded, or 0 if the
// session is gone.
func (r *renewals) heard(ids []fsm.Token) []fsm.Token {
	m := r.o.l.machine.Load()
	heard := make([]fsm.Token, len(ids))
	for i, id := range ids {
		if s, ok := m.Session(id); ok {
			heard[i] = s.Heard
		}
	}
	return heard
}

// checkpoint queues a checkpoint of the idle times of the sessions that are still idle, and returns
// nil if there are none. The sessions' last signs of life must have been read before the idle times
// are measured here. The checkpoint is queued under the mutex, so that every later renewal of these
// sessions goes through the log.
func (r *renewals) checkpoint(ids, heard []fsm.Token) *queuedOp {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.o.l.now()
	var silences []*fsmpb.Checkpoint_Silence
	for i, id := range ids {
		s := r.m[id]
		if s == nil || !owner.Checkpoints(s.Session, now) {
			continue
		}
		silences = append(silences, silence(s, heard[i], now))
		s.Session = owner.Checkpointing(s.Session)
		r.placeLocked(s)
	}
	if len(silences) == 0 {
		return nil
	}
	c := &r.o.l.g.n.stats.sessions
	c.checkpoints.Add(1)
	c.checkpointed.Add(uint64(len(silences)))
	q := newQueued(&fsmpb.Op{Kind: &fsmpb.Op_Checkpoint{Checkpoint: &fsmpb.Checkpoint{Sessions: silences}}})
	// If the queue is closed, the ownership has ended and the operation has been answered.
	r.o.queue.push(q)
	return &q
}

// expire ends the given sessions. While the outcome is unknown, the sessions stay marked and are
// never renewed, and the expiry is retried.
func (r *renewals) expire(ctx context.Context, ids []uint64) {
	n := r.o.l.g.n
	n.logAside(func() { n.log.Info("sessions expire", "shard", r.o.l.g.id, "count", len(ids)) })
	unknown := false
	for ctx.Err() == nil {
		n.stats.sessions.expiries.Add(1)
		res, err := r.o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: ids, Expired: true}}})
		if err == nil && res.GetStatus() == fsmpb.Result_OK {
			n.stats.sessions.expired.Add(uint64(len(ids)))
			return
		}
		unknown = unknown || errors.Is(err, errMaybe)
		if errors.Is(err, errNotOwner) && !unknown {
			r.spare(ids) // No attempt was appended to the log, so the sessions continue as before.
			return
		}
		sleep(ctx, expiryTick)
	}
}

func (r *renewals) spare(ids []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if s := r.m[fsm.Token(id)]; s != nil {
			s.Expiring = false
			r.agenda.put(s, r.o.l.now()+expiryTick)
		}
	}
}

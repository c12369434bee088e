package expiry

import (
	"cmp"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// This file serves the sessions that only the owner renews. A shard stores such sessions from before format 5
// until they expire or pass to the voters. See "Renewals at the owner" in docs/internals/protocol.md.

// grantLocked renews a session.
func (r *sessionTracker) grantLocked(s *trackedSession, x *renewal, how owner.How, now time.Duration) {
	s.Session, s.latenessAtRenewal = owner.Granted(s.Session, how, cmp.Or(x.ttl, s.TTL), now), r.totalLateness
	x.grant(s, now)
}

// checkpoint queues a checkpoint of the idle times of the sessions that are still idle, and returns
// nil if there are none. The sessions' last signs of life must have been read before the idle times
// are measured here. The checkpoint is queued under the mutex, so that every later renewal of these
// sessions goes through the log.
func (r *sessionTracker) checkpoint(ids, heard []fsm.Token) *commit.Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.rt.Clock.Now()
	var silences []*fsmpb.Checkpoint_Silence
	for i, id := range ids {
		s := r.m[id]
		if s == nil || !owner.Checkpoints(s.Session, now) {
			continue
		}
		silences = append(silences, idleCheckpoint(s, heard[i], now))
		s.Session = owner.Checkpointing(s.Session)
		r.scheduleLocked(s)
	}
	if len(silences) == 0 {
		return nil
	}
	c := &r.rt.Stats.Sessions
	c.Checkpoints.Add(1)
	c.Checkpointed.Add(uint64(len(silences)))
	q := commit.NewOp(&fsmpb.Op{Kind: &fsmpb.Op_Checkpoint{Checkpoint: &fsmpb.Checkpoint{Sessions: silences}}})
	// If the queue is closed, the ownership has ended and the operation has been answered.
	r.owner.Push(q)
	return &q
}

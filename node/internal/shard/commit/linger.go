package commit

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// releasePace tracks how quickly the releases of a shard follow each other. Only the commit loop uses it.
type releasePace struct {
	due   time.Time // the pacer's patience after the last entry with a release
	quick bool      // that entry began before it was due
}

// NoteReleases records the operations of the entry that has just been applied.
func (q *Queue) NoteReleases(ops []Op) {
	if !slices.ContainsFunc(ops, func(op Op) bool { return IsRelease(op.Op) }) {
		return
	}
	q.mu.Lock()
	began := q.began
	q.mu.Unlock()
	q.releases = releasePace{due: time.Now().Add(q.pacer.Patience()), quick: began.Before(q.releases.due)}
}

// Linger delays an entry that would only add waiters to locks, because that entry would hold up the
// holder's next write or release. It returns when any other operation arrives, when the next release
// is overdue, or when ctx ends. It does not wait unless releases have been following each other quickly.
//
// The commit loop calls Linger between entries, so no lock can become free during the wait.
func (q *Queue) Linger(ctx context.Context, wouldQueue func(*fsmpb.Lock) bool) {
	if !q.releases.quick {
		return
	}
	for checked := 0; time.Now().Before(q.releases.due); {
		ops := q.deferrable()
		// This runs outside the mutex because it may wait for the state machine.
		isUrgent := func(op Op) bool { return op.Op.GetLock() == nil || !wouldQueue(op.Op.GetLock()) }
		if len(ops) == 0 || slices.ContainsFunc(ops[checked:], isUrgent) {
			return
		}
		checked = len(ops)
		select {
		case <-q.Ready:
		case <-time.After(time.Until(q.releases.due)):
		case <-ctx.Done():
			return
		}
	}
}

// deferrable returns the callers' operations. It returns nil if the next entry must not wait, because
// sessions depend on it or because it is filling up.
func (q *Queue) deferrable() []Op {
	q.mu.Lock()
	defer q.mu.Unlock()
	filling := len(q.ops) >= MaxOps/2 || q.bytes >= LargeBytes/2
	if filling || len(q.sessionOpens)+len(q.ownerOps) > 0 {
		return nil
	}
	return q.ops
}

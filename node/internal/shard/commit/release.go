package commit

import (
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// An entry without a reservation is full once its releases reach maxPromotedBytes. A job's result of this
// size is a large write itself, and keeps its place.
const maxPromotedBytes = 8 << 10

// IsRelease reports whether op releases something that its sender holds, or records the work done
// under it.
func IsRelease(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Unlock, *fsmpb.Op_CancelLock, *fsmpb.Op_EndSessions, *fsmpb.Op_JobDone:
		return true
	}
	return false
}

func (q Op) promotable() bool { return q.size < maxPromotedBytes && IsRelease(q.Op) }

// PromoteReleases moves releases ahead of the other callers' operations, and returns how many of them fit in
// the next entry. Only the commit loop may call it.
//
// No queued operation has been answered, so the network could have delivered them in this order too.
func (q *Queue) PromoteReleases() int {
	promoted := q.promote()
	if promoted == 0 {
		return 0
	}
	fit, _ := q.NextBatchSize() // The end of a session may delete many records.
	return min(promoted, fit)
}

func (q *Queue) promote() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.mayHaveReleases {
		return 0
	}
	var releases []Op
	size := 0
	others := q.ops[:0]
	for _, op := range q.ops {
		if size < maxPromotedBytes && op.promotable() {
			releases = append(releases, op)
			size += op.size
		} else {
			others = append(others, op)
		}
	}
	q.ops = slices.Insert(others, 0, releases...)
	q.mayHaveReleases = len(releases) > 0
	return len(releases)
}

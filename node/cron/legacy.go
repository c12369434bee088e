package cron

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// This file serves nodes of release 0.2.0, and the records that they have written.

// withoutNewFields clears the fields that the cluster's format does not have yet.
func (s store) withoutNewFields(st state) state {
	if s.node.ClusterFormat() < base.CronDetailsFormat {
		st.LastDate, st.Earlier, st.History = "", nil, nil
	}
	return st
}

// lastDate returns st.LastDate, or infers it for a record that release 0.2.0 wrote.
func (l *timeline) lastDate(st *state) date {
	if st.LastDate != "" || st.LastScheduled.IsZero() {
		return st.LastDate
	}
	return series{loc: l.storedZone}.dateOf(st.LastScheduled)
}

// moveCursorForOldNodes moves the cursor if that alone excludes the times before the start of a changed
// schedule, because release 0.2.0 ignores periods.
func (l *timeline) moveCursorForOldNodes(st *state, start time.Time) {
	if next := l.dueTimes(st)(st.Cursor); st.Attempt.Count == 0 && !next.IsZero() {
		st.Cursor = latest(st.Cursor, earliest(start, next.Add(-1)))
	}
}

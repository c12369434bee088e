package cron

import "time"

// announce stores this node's schedule, which may be newer than the stored one. A changed schedule
// applies from now on, so that it adds no missed runs from the past. The exception is a run that
// was still to come today and has moved to a time that has passed: its date must not be left out.
func (r *runner) announce(st *state) error {
	next := r.dueTimes(st)
	changed := !next(st.Cursor).Equal(st.Next)
	if !changed && st.Schedule == r.describe() {
		return errUnchanged
	}
	if from := r.opts.now(); changed && st.Attempt.Count == 0 && from.Before(st.due(st.Next)) {
		if moved := r.onlyDueTime(st.Next.In(r.location(st))); !moved.IsZero() {
			from = earliest(from, moved.Add(-1))
		}
		st.Cursor = latest(st.Cursor, from)
	}
	st.Schedule, st.Next = r.describe(), next(st.Cursor)
	return r.broken
}

// dueTimes returns the due times that count for st. If an earlier schedule has completed a run on a
// date on which this schedule is due only once, that due time is left out. Otherwise, moving a
// nightly run from 02:00 to 03:00 could run one date twice.
//
// The result reads st at each call, so it also covers a completion that is being recorded.
func (r *runner) dueTimes(st *state) nextFunc {
	return func(after time.Time) time.Time {
		const longestDate = 48 * time.Hour // generous, for changes of the UTC offset
		t, last := r.next(after), st.LastScheduled
		if t.IsZero() || t.Sub(last) > longestDate || r.next(last.Add(-1)).Equal(last) {
			return t
		}
		if t.Equal(r.onlyDueTime(last.In(r.location(st)))) {
			return r.next(t)
		}
		return t
	}
}

// onlyDueTime returns the schedule's due time on the date of t, in the location of t. It returns
// the zero time if that date has no due time or several.
func (r *runner) onlyDueTime(t time.Time) time.Time {
	year, month, day := t.Date()
	onDate := func(due time.Time) bool {
		y, m, d := due.In(t.Location()).Date()
		return y == year && m == month && d == day
	}
	first := r.next(time.Date(year, month, day, 0, 0, 0, 0, t.Location()).Add(-1))
	if first.IsZero() || !onDate(first) || onDate(r.next(first)) {
		return time.Time{}
	}
	return first
}

// location returns the time zone of the schedule.
func (r *runner) location(st *state) *time.Location {
	return r.schedule.Next(st.Start).Location()
}

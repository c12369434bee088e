package cron

import "time"

// A date is a calendar date in the format time.DateOnly, so dates sort like strings. The empty date is unknown.
type date string

// A period is the longest of month, week and day in which a due time is the only due time of its schedule.
type period string

const (
	periodUnknown period = ""
	periodNone    period = "none" // the date has several due times
	periodDay     period = "day"
	periodWeek    period = "week" // from Monday
	periodMonth   period = "month"
)

// firstDate returns the date on which the period around d begins.
func (p period) firstDate(d date) date {
	t, _ := time.Parse(time.DateOnly, string(d))
	switch p {
	case periodMonth:
		t = t.AddDate(0, 0, 1-t.Day())
	case periodWeek:
		sinceMonday := int(t.Weekday()+6) % 7
		t = t.AddDate(0, 0, -sinceMonday)
	}
	return date(t.Format(time.DateOnly))
}

// periodBetween infers the period of a schedule from two consecutive due times.
func periodBetween(last, next time.Time) period {
	const (
		day         = 24 * time.Hour
		clockChange = time.Hour // daylight saving time shortens a day by this much
		shortMonth  = 26 * day  // from the last weekday of January to that of February
	)
	switch distance := next.Sub(last) + clockChange; {
	case last.IsZero() || next.IsZero():
		return periodUnknown
	case distance >= shortMonth:
		return periodMonth
	case distance >= 7*day:
		return periodWeek
	case distance >= day:
		return periodDay
	}
	return periodNone
}

// A series is a sequence of due times in UTC, and the time zone that gives them their dates.
type series struct {
	next nextFunc
	loc  *time.Location
}

// dateOf returns the empty date for the zero time.
func (s series) dateOf(t time.Time) date {
	if t.IsZero() {
		return ""
	}
	return date(t.In(s.loc).Format(time.DateOnly))
}

func (s series) contains(t time.Time) bool { return s.next(t.Add(-1)).Equal(t) }

// periodOf returns the period of a due time of the series.
func (s series) periodOf(due time.Time) period {
	only, p := s.onlyAround(s.dateOf(due))
	if !only.Equal(due) { // A user's Schedule may count from its argument, and must not lose runs for that.
		return periodNone
	}
	return p
}

// onlyAround returns the only due time in the month, the week or the day of d, and the longest such period.
// Without such a due time, it returns the zero time and periodNone.
func (s series) onlyAround(d date) (time.Time, period) {
	for _, p := range []period{periodMonth, periodWeek, periodDay} {
		first := p.firstDate(d)
		start, _ := time.ParseInLocation(time.DateOnly, string(first), s.loc)
		if s.dateOf(start) != first { // Daylight saving time skips midnight.
			_, start = start.ZoneBounds()
		}
		isInside := func(t time.Time) bool { return p.firstDate(s.dateOf(t)) == first }
		if t := s.next(start.Add(-1)); isInside(t) && !isInside(s.next(t)) {
			return t, p
		}
	}
	return time.Time{}, periodNone
}

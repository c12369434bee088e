package cron

import (
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/cronexpr"
)

// A Schedule is a fixed series of due times. It must be the same on every node. If it has a String
// method, Status.Schedule shows the result, and Run uses it to notice a changed schedule.
type Schedule interface {
	// Next returns the first due time that is later than after, or the zero time if there is none.
	Next(after time.Time) time.Time
}

// Daily returns a schedule that is due once on each date, at hour:minute in loc. If daylight saving
// time repeats that time, the first occurrence counts. If it skips that time, the run is due when
// the gap ends. Run reports arguments that are out of range.
func Daily(hour, minute int, loc *time.Location) Schedule {
	switch {
	case hour < 0 || hour > 23:
		return badSchedule{invalid("Daily hour", hour, "use 0 to 23")}
	case minute < 0 || minute > 59:
		return badSchedule{invalid("Daily minute", minute, "use 0 to 59")}
	}
	s, err := Parse(fmt.Sprintf("%d %d * * *", minute, hour), loc)
	if err != nil {
		return badSchedule{err}
	}
	return s
}

// Every returns a schedule that is due at each multiple of d, as defined by time.Time.Truncate.
// Every(time.Hour) is due on the hour in UTC, no matter when the process started. Run reports a d
// of less than a second.
func Every(d time.Duration) Schedule {
	if d < time.Second {
		return badSchedule{invalid("Every interval", d, "use at least 1s")}
	}
	return interval(d)
}

// Parse returns the schedule of a cron expression in loc. An expression has five fields (minute,
// hour, day of month, month, day of week) or six, with seconds first. It can also be a descriptor
// such as "@monthly" or "@every 1d". Sunday is 0 or 7, ranges may wrap around, and the day fields
// accept L, W and #. If both day fields are restricted, a date needs to match only one.
//
// Errors wrap node.ErrInvalid and name the cause, such as the dialect of another scheduler.
//
// An expression that matches every hour follows elapsed time when daylight saving time changes.
// Any other expression follows the rules of Daily, and its times within one gap become one run.
//
// # Syntax
//
//	Any field      *  ?             every value
//	               9,17  9-17       a list, a range
//	               22-2  SAT-SUN    a range that wraps around
//	               */15  22-4/2     a step, counted from the start of the range
//	               5/15             a step from a first value
//	Day of month   31               only in months that have that day
//	               L  L-3           the last day, and three days before it
//	               15W  LW  L-3W    the nearest of Monday to Friday, within the same month
//	Month          1  JAN  January  names ignore case
//	Day of week    0  7  SUN        Sunday; Monday is 1
//	               MON#2  FRIL  5L  the month's second Monday, and its last Friday
//
// A range that wraps around does not move the other fields, so "0 22-2 * * FRI" runs early and late
// on Friday. "*/45" means minutes 0 and 45. "0 0 1-7 * MON" runs on the first seven days and on every
// Monday. For the first Monday, write "0 0 * * MON#1".
//
// The descriptors are @yearly (@annually), @monthly, @weekly, @daily (@midnight) and @hourly. "@every
// 1d12h" is [Every], with the units w, d, h, m and s. An interval ignores the time zone, so "@every
// 1d" is due at midnight UTC, and "@every 1w" on Mondays.
//
// # Other schedulers
//
// Cron programs disagree about these expressions, so [Run] logs a warning:
//
//   - "0 0 */2 * MON" runs on odd dates, and also on every Monday. Vixie cron runs it only on Mondays
//     with an odd date. "0 0 1-31/2 * MON" gives no warning.
//   - "0 0 9 ? * 2" runs on Tuesday, as in Spring. Quartz runs it on Monday. Write TUE.
//   - "? 2 * * *" runs in every minute of that hour. Others choose one minute. Write "* 2 * * *".
//
// Parse refuses the forms of AWS, Quartz and systemd that it could misread, hashed or random values,
// and expressions that are never due.
func Parse(expr string, loc *time.Location) (Schedule, error) {
	if loc == nil {
		return nil, invalid("location", nil, "use time.UTC or the result of time.LoadLocation")
	}
	parsed, err := cronexpr.Parse(expr)
	switch {
	case err != nil:
		return nil, invalid("expression", fmt.Sprintf("%q", expr), err)
	case parsed.Interval > 0:
		return interval(parsed.Interval), nil
	}
	return calendar{expr: parsed, loc: loc}, nil
}

// invalid returns the error for a bad argument.
func invalid(field string, value, remedy any) error {
	return fmt.Errorf("%w: %s = %v: %v", node.ErrInvalid, field, value, remedy)
}

// badSchedule carries a constructor's error to Run.
type badSchedule struct{ err error }

func (badSchedule) Next(time.Time) time.Time { return time.Time{} }

// InvalidSchedule lets package sweep refuse the schedule before it starts any work.
func (s badSchedule) InvalidSchedule() error { return s.err }

type interval time.Duration

func (i interval) Next(after time.Time) time.Time {
	return after.Truncate(time.Duration(i)).Add(time.Duration(i)).UTC()
}

func (i interval) String() string { return "@every " + time.Duration(i).String() }

// calendar is a cron expression in a time zone. The expression only ever sees a fixed UTC offset.
type calendar struct {
	loc  *time.Location
	expr *cronexpr.Expr
}

func (c calendar) String() string { return c.expr.Text + " in " + c.loc.String() }

// Next searches one period of constant UTC offset after another.
func (c calendar) Next(after time.Time) time.Time {
	hourly := c.expr.EveryHour()
	for at := after.In(c.loc); at.Year() <= after.Year()+cronexpr.Horizon; {
		start, end := at.ZoneBounds()
		if !end.IsZero() && !end.After(at) { // ZoneBounds ends a leap year a day early
			end = at.Add(time.Hour)
		}
		from := latest(after, at.Add(-1))
		if overlap := -shift(start); overlap > 0 && !hourly {
			from = latest(from, start.Add(overlap-1))
		}
		_, offset := at.Zone()
		next := c.expr.Next(from.In(time.FixedZone("", offset)))
		if next.IsZero() {
			break
		}
		if end.IsZero() || next.Before(end) {
			return next.In(c.loc)
		}
		if !hourly && next.Before(end.Add(shift(end))) {
			// The time falls in a gap. The run keeps its date, so it moves to just before a gap
			// that ends at midnight.
			for _, moved := range []time.Time{end, end.Add(-time.Second)} {
				if moved.Day() == next.Day() && moved.After(after) {
					return moved
				}
			}
		}
		at = end
	}
	return time.Time{}
}

// shift returns how far the clocks in the location of t are set forward at t.
func shift(t time.Time) time.Duration {
	_, before := t.Add(-time.Second).Zone()
	_, after := t.Zone()
	return time.Duration(after-before) * time.Second
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// earliest returns the earlier of two times. The zero time stands for never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

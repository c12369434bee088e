package cron

import (
	"fmt"
	"strings"
	"time"

	crontab "github.com/robfig/cron/v3"

	"github.com/oarlock/oarlock/node"
)

// A Schedule is a fixed series of due times. It must be the same on every node. If it has a String
// method, Status.Schedule shows the result.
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
// such as "@monthly" or "@every 5m". Errors wrap node.ErrInvalid.
//
// An expression that matches every hour follows elapsed time when daylight saving time changes.
// Any other expression follows the rules of Daily, and its times within one gap become one run.
func Parse(expr string, loc *time.Location) (Schedule, error) {
	expr = strings.Join(strings.Fields(expr), " ")
	bad := func(why any) error { return invalid("expression", fmt.Sprintf("%q", expr), why) }
	if loc == nil {
		return nil, invalid("location", nil, "use time.UTC or the result of time.LoadLocation")
	}
	if strings.Contains(expr, "TZ=") {
		return nil, bad("pass the time zone as the location argument")
	}
	if text, ok := strings.CutPrefix(expr, "@every "); ok {
		d, err := time.ParseDuration(text)
		if err != nil || d < time.Second {
			return nil, bad("use a duration of at least 1s")
		}
		return interval(d), nil
	}
	const fields = crontab.SecondOptional | crontab.Minute | crontab.Hour | crontab.Dom |
		crontab.Month | crontab.Dow | crontab.Descriptor
	parsed, err := crontab.NewParser(fields).Parse(expr)
	if err != nil {
		return nil, bad(err)
	}
	spec, ok := parsed.(*crontab.SpecSchedule)
	if !ok || min(spec.Second, spec.Minute, spec.Hour, spec.Dom, spec.Month, spec.Dow) == 0 {
		return nil, bad("a field is empty")
	}
	c := calendar{spec: *spec, loc: loc, expr: expr}
	if c.match(time.Unix(0, 0), 0).IsZero() {
		return nil, bad("no date matches")
	}
	return c, nil
}

// invalid returns the error for a bad argument.
func invalid(field string, value, remedy any) error {
	return fmt.Errorf("%w: %s = %v: %v", node.ErrInvalid, field, value, remedy)
}

// badSchedule carries a constructor's error to Run.
type badSchedule struct{ err error }

func (badSchedule) Next(time.Time) time.Time { return time.Time{} }

type interval time.Duration

func (i interval) Next(after time.Time) time.Time {
	return after.Truncate(time.Duration(i)).Add(time.Duration(i)).UTC()
}

func (i interval) String() string { return "@every " + time.Duration(i).String() }

// calendar is a cron expression in a time zone. The library only ever sees a fixed UTC offset,
// because it drops the times in a daylight saving gap and doubles the times in an overlap.
type calendar struct {
	spec crontab.SpecSchedule
	loc  *time.Location
	expr string
}

func (c calendar) String() string { return c.expr + " in " + c.loc.String() }

// Next searches one period of constant UTC offset after another.
func (c calendar) Next(after time.Time) time.Time {
	const allHours = 1<<24 - 1
	hourly := c.spec.Hour&allHours == allHours
	for at := after.In(c.loc); at.Year() < after.Year()+10; {
		start, end := at.ZoneBounds()
		if !end.IsZero() && !end.After(at) { // ZoneBounds ends a leap year a day early
			end = at.Add(time.Hour)
		}
		from := latest(after, at.Add(-1))
		if overlap := -shift(start); overlap > 0 && !hourly {
			from = latest(from, start.Add(overlap-1))
		}
		_, offset := at.Zone()
		next := c.match(from, offset)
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

// match returns the first match later than after, at a fixed offset in seconds east of UTC.
func (c calendar) match(after time.Time, offset int) time.Time {
	c.spec.Location = time.FixedZone("", offset)
	return c.spec.Next(after.In(c.spec.Location))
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

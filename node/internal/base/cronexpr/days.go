package cronexpr

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A dayRule selects a day whose number depends on the month.
type dayRule interface {
	fmt.Stringer
	matches(date time.Time) bool
}

// parseRule reads an item with L, W or #. It returns no rule for any other item.
func (f *field) parseRule(item string) (dayRule, error) {
	switch {
	case f.unit == dayOfMonth && (strings.HasPrefix(item, "L") || strings.HasSuffix(item, "W")):
		return f.parseMonthDay(item)
	case f.unit == dayOfWeek && strings.ContainsAny(item, "L#"):
		return f.parseNthWeekday(item)
	}
	return nil, nil
}

// A monthDay is "L", "L-3", "LW", "L-3W" or "15W".
type monthDay struct {
	day     int  // 0 is the last day, and -1 the day before
	nearest bool // move to the nearest of Monday to Friday within the month
}

func (f *field) parseMonthDay(item string) (dayRule, error) {
	text, nearest := strings.CutSuffix(item, "W")
	if text == "L" {
		return monthDay{0, nearest}, nil
	}
	if offset, ok := strings.CutPrefix(text, "L-"); ok {
		if n, err := strconv.Atoi(offset); err == nil && n >= 0 && n <= 30 {
			return monthDay{-n, nearest}, nil
		}
	} else if day, err := f.parseValue(text); err == nil {
		return monthDay{day, nearest}, nil
	}
	return nil, errors.New("use L, L-1 to L-30, LW or 1W to 31W, without a range or a step")
}

func (r monthDay) matches(date time.Time) bool {
	day, last := r.day, daysInMonth(date)
	if day <= 0 {
		day += last
	}
	if day < 1 || day > last {
		return false
	}
	if r.nearest {
		switch weekday := date.AddDate(0, 0, day-date.Day()).Weekday(); {
		case weekday == time.Saturday && day == 1:
			day += 2
		case weekday == time.Saturday:
			day--
		case weekday == time.Sunday && day == last:
			day -= 2
		case weekday == time.Sunday:
			day++
		}
	}
	return date.Day() == day
}

func (r monthDay) String() string {
	text := "the last day"
	if r.day > 0 {
		text = fmt.Sprintf("day %d", r.day)
	} else if r.day < 0 {
		text += fmt.Sprintf(" minus %d", -r.day)
	}
	if r.nearest {
		return "the weekday nearest to " + text
	}
	return text
}

// An nthWeekday is "MON#2" or "FRIL".
type nthWeekday struct {
	weekday time.Weekday
	n       int // 0 is the last
}

func (f *field) parseNthWeekday(item string) (dayRule, error) {
	name, count, counted := strings.Cut(item, "#")
	n, _ := strconv.Atoi(count)
	if !counted {
		name = strings.TrimSuffix(item, "L")
	}
	weekday, err := f.parseValue(name)
	badCount := counted && (n < 1 || n > 5)
	if err != nil || badCount {
		return nil, errors.New("give one day, as in FRIL for the month's last Friday, or FRI#1 to FRI#5")
	}
	return nthWeekday{time.Weekday(weekday % 7), n}, nil
}

func (r nthWeekday) matches(date time.Time) bool {
	if r.n == 0 {
		return date.Weekday() == r.weekday && date.Day()+7 > daysInMonth(date)
	}
	return date.Weekday() == r.weekday && (date.Day()+6)/7 == r.n
}

func (r nthWeekday) String() string {
	return fmt.Sprintf("the %s %v", [...]string{"last", "first", "second", "third", "fourth", "fifth"}[r.n], r.weekday)
}

func daysInMonth(t time.Time) int {
	return time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

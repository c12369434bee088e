package cronexpr

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Horizon is the number of years that Next searches. The rarest date, a fifth Monday in February,
// can take 40 years to return.
const Horizon = 41

// An Expr is a parsed expression. It is either an interval or a set of calendar fields.
type Expr struct {
	Text     string        // the expression, with single spaces
	Interval time.Duration // of "@every"; if it is not zero, the methods do not apply
	Warnings []string      // reasons why the author may have meant something else

	second, minute, hour, day, month, weekday field
}

// Parse reads an expression. Its errors do not repeat the whole expression.
func Parse(text string) (*Expr, error) {
	words := strings.Fields(strings.TrimPrefix(text, "\ufeff"))
	e := &Expr{Text: strings.Join(words, " ")}
	err := checkNotation(e.Text)
	switch {
	case err != nil:
	case strings.EqualFold(words[0], "@every"):
		e.Interval, err = parseInterval(strings.Join(words[1:], " "))
	case strings.HasPrefix(words[0], "@"):
		words, err = expandDescriptor(words)
		if err == nil {
			err = e.parseFields(words)
		}
	default:
		err = e.parseFields(words)
	}
	if err != nil {
		return nil, err
	}
	return e, nil
}

func (e *Expr) fields() []*field {
	return []*field{&e.second, &e.minute, &e.hour, &e.day, &e.month, &e.weekday}
}

func (e *Expr) parseFields(words []string) error {
	if err := checkLayout(words); err != nil {
		return err
	}
	count := len(words)
	if count == 5 {
		words = slices.Insert(words, 0, "0")
	}
	for i, f := range e.fields() {
		f.unit, f.text = unit(i), words[i]
		if err := f.parse(); err != nil {
			if count > 5 {
				err = fmt.Errorf("%w (with %d fields, the first is the second)", err, count)
			}
			return fmt.Errorf("%v %q: %w", f.unit, f.text, err)
		}
	}
	if e.Next(time.Unix(0, 0).UTC()).IsZero() {
		return fmt.Errorf("no date matches: month %q has no day %q; use L for the last day", e.month.text, e.day.text)
	}
	return e.checkMeaning(count)
}

func expandDescriptor(words []string) ([]string, error) {
	var fields string
	switch strings.ToLower(words[0]) {
	case "@yearly", "@annually":
		fields = "0 0 1 1 *"
	case "@monthly":
		fields = "0 0 1 * *"
	case "@weekly":
		fields = "0 0 * * SUN"
	case "@daily", "@midnight":
		fields = "0 0 * * *"
	case "@hourly":
		fields = "0 * * * *"
	case "@reboot":
		return nil, errors.New("@reboot has no due times; call the function at startup instead")
	default:
		return nil, errors.New("unknown descriptor; use @yearly, @monthly, @weekly, @daily, @hourly or @every with a duration")
	}
	if len(words) > 1 {
		return nil, fmt.Errorf("%s takes no time or command; remove %q", words[0], strings.Join(words[1:], " "))
	}
	return strings.Fields(fields), nil
}

// EveryHour reports whether all 24 hours match.
func (e *Expr) EveryHour() bool { return e.hour.full() }

// Next returns the first match that is later than after, or the zero time if there is none within
// the Horizon. The location of after must have a fixed UTC offset.
func (e *Expr) Next(after time.Time) time.Time {
	t := after.Truncate(time.Second).Add(time.Second)
	for limit := t.Year() + Horizon; t.Year() <= limit; {
		y, mo, d := t.Date()
		h, mi, s := t.Clock()
		switch {
		case !e.month.has(int(mo)):
			mo, d, h, mi, s = mo+1, 1, 0, 0, 0
		case !e.matchesDate(t):
			d, h, mi, s = d+1, 0, 0, 0
		case !e.hour.has(h):
			h, mi, s = e.hour.following(h), 0, 0
		case !e.minute.has(mi):
			mi, s = e.minute.following(mi), 0
		case !e.second.has(s):
			s = e.second.following(s)
		default:
			return t
		}
		t = time.Date(y, mo, d, h, mi, s, 0, t.Location())
	}
	return time.Time{}
}

// eitherDay reports whether both day fields are restricted, so that a date needs to match only one.
func (e *Expr) eitherDay() bool { return !e.day.wildcard && !e.weekday.wildcard }

func (e *Expr) matchesDate(t time.Time) bool {
	matches := func(r dayRule) bool { return r.matches(t) }
	day := e.day.has(t.Day()) || slices.ContainsFunc(e.day.rules, matches)
	weekday := e.weekday.has(int(t.Weekday())) || slices.ContainsFunc(e.weekday.rules, matches)
	if e.eitherDay() {
		return day || weekday
	}
	return day && weekday
}

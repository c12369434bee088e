package cronexpr

import (
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// A unit is what a field counts. The constants are in the order of the fields.
type unit int

const (
	second unit = iota
	minute
	hour
	dayOfMonth
	month
	dayOfWeek
)

func (u unit) String() string {
	return [...]string{"second", "minute", "hour", "day of month", "month", "day of week"}[u]
}

func (u unit) first() int { return [...]int{0, 0, 0, 1, 1, 0}[u] }
func (u unit) last() int  { return [...]int{59, 59, 23, 31, 12, 6}[u] }
func (u unit) size() int  { return u.last() - u.first() + 1 }

// name returns the English name of a month or a day of the week, and otherwise the number.
func (u unit) name(v int) string {
	switch u {
	case month:
		return time.Month(v).String()
	case dayOfWeek:
		return time.Weekday(v).String()
	}
	return strconv.Itoa(v)
}

// A field is the set of values that one word of an expression selects.
type field struct {
	unit     unit
	text     string
	values   uint64 // bit v is set if v matches
	rules    []dayRule
	wildcard bool // an item is "*" or "?", with no step above 1

	numbered   bool // a value is given by its number
	zero       bool // one of those numbers is 0
	extended   bool // the field uses syntax that schedules of format 2 cannot have
	unevenStep int  // a step over the whole field that does not divide it
}

func (f *field) has(v int) bool { return f.values>>v&1 != 0 }
func (f *field) full() bool     { return bits.OnesCount64(f.values) == f.unit.size() }

// following returns the first value from v on, or one more than the unit's last value.
func (f *field) following(v int) int {
	return min(v+bits.TrailingZeros64(f.values>>v), f.unit.last()+1)
}

func (f *field) parse() error {
	items := strings.FieldsFunc(strings.ToUpper(f.text), func(r rune) bool { return r == ',' })
	if len(items) == 0 {
		return errors.New("the list is empty")
	}
	for _, item := range items {
		rule, err := f.parseRule(item)
		if rule != nil {
			f.rules, f.extended = append(f.rules, rule), true
		} else if err == nil {
			err = f.addRange(item)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addRange adds an item of the form "*", "A" or "A-B", with an optional "/STEP".
func (f *field) addRange(item string) error {
	u := f.unit
	span, stepText, stepped := strings.Cut(item, "/")
	step, err := 1, error(nil)
	if stepped {
		step, err = parseStep(u, stepText)
		if err != nil {
			return err
		}
	}
	low, high := u.first(), u.last()
	switch from, to, ranged := strings.Cut(span, "-"); {
	case span == "*" || span == "?":
		f.wildcard = f.wildcard || step == 1
	case ranged:
		low, err = f.parseValue(from)
		if err == nil {
			high, err = f.parseValue(to)
		}
	case stepped:
		low, err = f.parseValue(span)
		if low > high { // Sunday as 7
			low = 0
		}
	default:
		low, err = f.parseValue(span)
		high = low
	}
	if err != nil {
		return err
	}
	if low > high {
		if u == dayOfMonth && step > 1 {
			return errors.New("a step across the end of the month is ambiguous, because months differ in length; list the days")
		}
		high, f.extended = high+u.size(), true
	} else if high == u.last() && step > 1 && u.size()%step != 0 {
		f.unevenStep = step
	}
	for v := low; v <= high; v += step {
		f.values |= 1 << (u.first() + (v-u.first())%u.size())
	}
	return nil
}

func parseStep(u unit, text string) (int, error) {
	step, err := strconv.Atoi(text)
	switch {
	case err != nil || step < 1:
		return 0, fmt.Errorf("the step must be a number from 1 to %d", u.size())
	case step > u.size():
		remedy := "list the values"
		if u <= dayOfMonth {
			remedy = fmt.Sprintf(`for an interval, use "@every %d%c"`, step, "smhd"[u])
		}
		return 0, fmt.Errorf("the step %d exceeds the field's %d values, so only the first would match; %s", step, u.size(), remedy)
	}
	return step, nil
}

// parseValue reads a number, or a name of at least three letters. Sunday can be 0 or 7.
func (f *field) parseValue(text string) (int, error) {
	u := f.unit
	last, names := u.last(), ""
	switch u {
	case month:
		names = " or JAN to DEC"
	case dayOfWeek:
		last, names = 7, " or SUN to SAT"
	}
	if v, err := strconv.Atoi(text); err == nil {
		if v < u.first() || v > last {
			return 0, fmt.Errorf("%d is out of range; use %d to %d%s", v, u.first(), last, names)
		}
		f.numbered, f.zero, f.extended = true, f.zero || v == 0, f.extended || v > u.last()
		return v, nil
	}
	if v, ok := u.lookUp(text); ok {
		f.extended = f.extended || len(text) > 3
		return v, nil
	}
	switch {
	case text == "":
		return 0, errors.New("a value is missing; write a range as 1-5, and a step as */5")
	case text == "H" || strings.HasPrefix(text, "H("):
		return 0, errors.New("the hashed value H of Jenkins is not supported; choose a fixed value")
	case text == "R" || strings.Contains(text, "~"):
		return 0, errors.New("a random value would differ between nodes; choose a fixed value")
	}
	return 0, fmt.Errorf("%q is not a value; use %d to %d%s", text, u.first(), last, names)
}

// lookUp returns the value of an upper-case name, which may be shortened to three letters.
func (u unit) lookUp(name string) (int, bool) {
	for v := u.first(); v <= u.last() && len(name) >= 3; v++ {
		if strings.HasPrefix(strings.ToUpper(u.name(v)), name) {
			return v, true
		}
	}
	return 0, false
}

package cronexpr

import (
	"fmt"
	"strings"
	"time"
)

// A Description says in words which values a field selects.
type Description struct {
	Field, Text, Meaning string
}

// Describe returns the descriptions of the six fields, seconds first.
func (e *Expr) Describe() []Description {
	var all []Description
	for _, f := range e.fields() {
		all = append(all, Description{f.unit.String(), f.text, f.meaning()})
	}
	return all
}

func (f *field) meaning() string {
	if f.full() {
		return "every " + f.unit.String()
	}
	var items []string
	for v := f.following(0); v <= f.unit.last(); v = f.following(v + 1) {
		item := f.unit.name(v)
		if f.has(v+1) && f.has(v+2) {
			for f.has(v + 1) {
				v++
			}
			item += " to " + f.unit.name(v)
		}
		items = append(items, item)
	}
	for _, r := range f.rules {
		items = append(items, r.String())
	}
	return strings.Join(items, ", ")
}

// Notes returns the ordinary rules of cron that apply to the expression and often surprise.
func (e *Expr) Notes() []string {
	var notes []string
	if e.eitherDay() {
		notes = append(notes, "a date needs to match only one of the two day fields")
	}
	for _, f := range e.fields() {
		if f.unevenStep > 0 {
			cycle := [...]string{"minute", "hour", "day", "month", "year", "week"}[f.unit]
			notes = append(notes, fmt.Sprintf("the step %d starts again each %s, so the gaps can differ from it", f.unevenStep, cycle))
		}
	}
	var short []string
	for m := time.January; m <= time.December && len(e.day.rules) == 0; m++ {
		const commonYear = 2001
		if e.month.has(int(m)) && e.day.following(1) > daysInMonth(time.Date(commonYear, m, 1, 0, 0, 0, 0, time.UTC)) {
			short = append(short, m.String())
		}
	}
	if len(short) > 0 {
		notes = append(notes, fmt.Sprintf("day %s can be missing in %s; L is the last day of every month", e.day.text, strings.Join(short, ", ")))
	}
	return notes
}

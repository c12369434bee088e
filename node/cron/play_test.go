package cron

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

// mustParse returns the schedule of an expression in the zone with the given name.
func mustParse(t *testing.T, expr, zone string) Schedule {
	t.Helper()
	loc, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Parse(expr, loc)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// reload stores the state and reads it again.
func (s *state) reload(t *testing.T) {
	stored, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	*s = state{}
	if err := json.Unmarshal(stored, s); err != nil {
		t.Fatal(err)
	}
}

// dropNewFields removes the fields that release 0.11.0 does not store.
func (s *state) dropNewFields() {
	s.LastPeriod = periodUnknown
	s.Attempt.Period = periodUnknown
	s.NextDate = ""
}

// begin starts an attempt for a due time.
func (s *state) begin(due time.Time, line *timeline) {
	s.Attempt = line.attemptAt(s, due)
	s.Attempt.Count = 1
}

// A caller is a node that calls Run in a story.
type caller struct {
	plan *plan
	line *timeline
}

// A stretch is consecutive due times that one caller has run.
type stretch struct {
	by          *caller
	first, last time.Time
}

// A player plays a story against a state, without a cluster.
type player struct {
	t     *testing.T
	story story
	st    state
	begun *caller // whose attempt has not completed
	runs  outcome
}

// play returns the runs of a story, and of the 130 days that follow it.
func play(t *testing.T, s story) outcome {
	p := &player{t: t, story: s}
	p.st.beginAt(s[0].at, &timeline{own: series{s[0].plan.next, s[0].plan.loc}})
	current := p.join(s[0].plan, s[0].at)
	for i, r := range s[1:] {
		if stop := r.at.Add(-r.down); stop.After(s[i].at) { // Otherwise one outage spans both releases.
			p.runUntil(stop, current)
		}
		if due := p.due(current); r.stuck && p.begun == nil && due.Before(r.at) {
			p.st.begin(due, current.line)
			p.begun = current
		}
		if r.upgrade {
			p.st.dropNewFields()
		}
		old := current
		current = p.join(r.plan, r.at)
		if r.overlap > 0 {
			half := r.at.Add(r.overlap / 2)
			p.runUntil(half, old, current)
			p.runUntil(r.at.Add(r.overlap), p.join(old.plan, half), current)
		}
	}
	p.runUntil(s[len(s)-1].at.Add(130*oneDay), current)
	return p.runs
}

func (p *player) join(plan *plan, now time.Time) *caller {
	c := &caller{plan, &timeline{description: plan.text, own: series{plan.next, plan.loc}, deployed: now}}
	p.st.reload(p.t)
	c.line.writeTo(&p.st)
	return c
}

// due stores the view of a caller, and returns the caller's oldest due time.
func (p *player) due(c *caller) time.Time {
	c.line.writeTo(&p.st)
	return p.st.due(p.st.Next)
}

// runUntil lets one or two callers make all runs up to end. It jumps over the steady runs of a sole caller.
func (p *player) runUntil(end time.Time, callers ...*caller) {
	for steady := 0; ; {
		slices.Reverse(callers) // The callers take turns at a due time that both have.
		c := callers[0]
		if len(callers) > 1 && p.due(c).After(p.due(callers[1])) {
			c = callers[1]
		}
		due := p.due(c)
		if due.After(end) {
			return
		}
		if !due.After(p.st.Cursor) {
			p.t.Fatalf("%v: %v runs after %v", p.story, due, p.st.Cursor)
		}
		run := stretch{c, due, due}
		if p.begun != nil {
			run.by = p.begun
			p.begun = nil
		} else if due.Equal(c.plan.next(p.st.Cursor)) {
			steady++
		}
		if steady > 2 && len(callers) == 1 {
			run.last = c.plan.at(c.plan.upTo(end) - 1)
		}
		p.st.begin(run.last, c.line)
		p.st.complete(c.line)
		p.runs = append(p.runs, run)
	}
}

// An outcome is the runs of a story.
type outcome []stretch

// count returns the number of runs from one time up to, but without, another.
func (s stretch) count(from, to time.Time) int {
	p := s.by.plan
	switch {
	case s.last.Before(from) || !s.first.Before(to):
		return 0
	case s.first.Equal(s.last):
		return 1
	default:
		return min(p.upTo(s.last), p.upTo(to.Add(-1))) - max(p.upTo(s.first)-1, p.upTo(from.Add(-1)))
	}
}

// count is stretch.count for all runs.
func (o outcome) count(from, to time.Time) (n int) {
	for _, s := range o {
		n += s.count(from, to)
	}
	return n
}

// has reports whether t has run once.
func (o outcome) has(t time.Time) bool { return o.count(t, t.Add(time.Second)) == 1 }

// around returns the number of runs in the day, week or month of t. Each run has the date of its own zone.
func (o outcome) around(t time.Time, p period) (n int) {
	year, month, day := t.Date()
	months, days := 0, 1
	switch p {
	case periodWeek:
		day -= int(t.Weekday()+6) % 7
		days = 7
	case periodMonth:
		day = 1
		months = 1
		days = 0
	}
	for _, s := range o {
		from := time.Date(year, month, day, 0, 0, 0, 0, s.by.plan.loc)
		n += s.count(from, from.AddDate(0, months, days))
	}
	return n
}

// serves reports whether a due time of p has run, or another run stands for that due time.
func (o outcome) serves(p *plan, t time.Time) bool {
	return o.has(t) || p.once != periodNone && o.around(t.In(p.loc), p.once) > 0
}

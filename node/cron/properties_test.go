package cron

import (
	"slices"
	"strings"
	"time"
)

// A property is something that billing needs from the rule for a changed schedule.
type property struct {
	name    string
	applies func(story) bool
	holds   func(story, outcome) bool
}

func properties() []property {
	always := func(story) bool { return true }
	hasOneZone := func(s story) bool { return s.all(func(r release) bool { return r.plan.sharesZone(s[0].plan) }) }
	return []property{{
		"an unchanged schedule loses and repeats nothing",
		story.isUnchanged, runsExactlyItsTimes,
	}, {
		"a time that all schedules have runs once",
		always, runsSharedTimes,
	}, {
		"a moved daily run happens once in each day",
		func(s story) bool { return s.isMove(periodDay) && hasOneZone(s) }, runsOncePerPeriod,
	}, {
		"a moved weekly or monthly run happens once in each week or month",
		func(s story) bool { return s.isMove(periodWeek) || s.isMove(periodMonth) }, runsOncePerPeriod,
	}, {
		"a daily run in a new zone happens once on each date",
		func(s story) bool { return s.isMove(periodDay) && !hasOneZone(s) }, runsOncePerPeriod,
	}, {
		"daily or rarer schedules run no date twice",
		func(s story) bool { return s.all(func(r release) bool { return r.plan.once != periodNone }) }, runsNoDateTwice,
	}, {
		"the future of the new schedule is served",
		always, func(s story, o outcome) bool { return s.isServedFrom(s[len(s)-1].at, o) },
	}, {
		"without an outage, a node makes at most one run of the past, which is less than a period old",
		func(s story) bool { return s.all(func(r release) bool { return r.down == 0 }) }, runsNothingOld,
	}, {
		"no time of a withdrawn schedule starts",
		always, func(_ story, o outcome) bool {
			return !slices.ContainsFunc(o, func(run stretch) bool { return !run.by.plan.has(run.first) })
		},
	}, {
		"the new schedule serves the whole of an outage",
		func(s story) bool { return len(s) == 2 && !s.firstMissed().After(s[1].at) },
		func(s story, o outcome) bool { return s.isServedFrom(s.firstMissed(), o) },
	}}
}

// isUnchanged reports whether all releases have the same due times.
func (s story) isUnchanged() bool {
	return s.all(func(r release) bool { return r.plan == s[0].plan || slices.Equal(r.plan.times, s[0].plan.times) })
}

// isMove reports whether all schedules are due once in each of the same days, weeks or months.
func (s story) isMove(once period) bool {
	skipsWeekends := func(p *plan) bool { return strings.Contains(p.text, "MON-FRI") }
	return s.all(func(r release) bool { return r.plan.once == once && skipsWeekends(r.plan) == skipsWeekends(s[0].plan) })
}

// firstMissed returns the first due time in or after the outage before the first edit.
func (s story) firstMissed() time.Time { return s[0].plan.next(s[1].at.Add(-s[1].down)) }

// near reports whether ok holds for the due times of p around each edit and its outage.
func (s story) near(p *plan, ok func(time.Time) bool) bool {
	for _, r := range s[1:] {
		for i := p.upTo(r.at.Add(-r.down)) - 2; i < p.upTo(r.at.Add(r.overlap))+3; i++ {
			if !ok(p.at(i)) {
				return false
			}
		}
	}
	return true
}

// isServedFrom reports whether the due times of the last schedule are served from a time on.
func (s story) isServedFrom(from time.Time, o outcome) bool {
	p := s[len(s)-1].plan
	return s.near(p, func(t time.Time) bool { return t.Before(from) || o.serves(p, t) })
}

func runsExactlyItsTimes(s story, o outcome) bool {
	p, end := s[0].plan, o[len(o)-1].last
	return o.count(s[0].at, end.Add(time.Second)) == p.upTo(end)-p.upTo(s[0].at) && s.near(p, o.has)
}

func runsSharedTimes(s story, o outcome) bool {
	rarest := slices.MinFunc(s, func(a, b release) int { return len(a.plan.times) - len(b.plan.times) }).plan
	return s.near(rarest, func(t time.Time) bool {
		isShared := s.all(func(r release) bool { return r.plan.has(t) })
		return !isShared || o.has(t)
	})
}

func runsOncePerPeriod(s story, o outcome) bool {
	p := s[0].plan
	return s.near(p, func(t time.Time) bool { return o.around(t.In(p.loc), p.once) == 1 })
}

func runsNoDateTwice(_ story, o outcome) bool {
	return !slices.ContainsFunc(o, func(run stretch) bool { return o.around(run.first.In(run.by.plan.loc), periodDay) > 1 })
}

func runsNothingOld(_ story, o outcome) bool {
	longest := map[period]time.Duration{periodDay: oneDay, periodWeek: 7 * oneDay, periodMonth: 31 * oneDay}
	hasRunThePast := map[*caller]bool{}
	for _, run := range o {
		age := run.by.line.deployed.Sub(run.first)
		if age <= 0 {
			continue
		}
		if hasRunThePast[run.by] || age > longest[run.by.plan.once] {
			return false
		}
		hasRunThePast[run.by] = true
	}
	return true
}

// Package timeline draws a history as one HTML page that needs no network.
package timeline

import (
	_ "embed" // for the page
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/check"
	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
)

//go:embed timeline.html
var source string

const (
	maxViolations   = 50   // shown for each checker
	maxBuckets      = 1800 // of the latency charts
	minBucket       = 250 * time.Millisecond
	pixelsPerSecond = 12 // the least initial width
)

type page struct {
	Title   string
	Facts   []string
	Results []result
	Failed  bool
	Width   int // in pixels
	Ticks   []bar
	Lanes   []lane
}

type result struct {
	check.Result
	Total int // the number of violations, of which only the first are shown
}

// A lane is one row of the timeline. A chart is a taller lane with a logarithmic axis.
type lane struct {
	Heading, Name string
	Chart         bool
	Bars          []bar
}

// A bar's position and size are percentages of its lane.
type bar struct {
	Left, Width, Height float64
	Class, Label, Tip   string
}

// A scale is the length of the run.
type scale time.Duration

func (s scale) bar(start, end time.Duration, class, label, tip string) bar {
	percent := func(d time.Duration) float64 { return math.Round(1e5*float64(d)/float64(s)) / 1e3 }
	return bar{Left: percent(start), Width: percent(end - start), Height: 100, Class: class, Label: label, Tip: tip}
}

// Write writes the page.
func Write(w io.Writer, title string, facts []string, h history.Events, results []check.Result) error {
	t, err := template.New("timeline").Parse(source)
	if err != nil {
		return err
	}
	length, nodes := time.Second, 0
	for _, e := range h {
		length, nodes = max(length, e.Start+1, e.End), max(nodes, e.Node+1)
	}
	s := scale(length)
	p := page{Title: title, Facts: facts, Width: int(length.Seconds()) * pixelsPerSecond}
	for at := time.Duration(0); at < length; at += 10 * time.Second {
		p.Ticks = append(p.Ticks, s.bar(at, at, "", fmt.Sprintf("%.0f s", at.Seconds()), ""))
	}
	violations := lane{Heading: "Checks", Name: "violations"}
	for _, r := range results {
		total := len(r.Violations)
		r.Violations = r.Violations[:min(total, maxViolations)]
		p.Results, p.Failed = append(p.Results, result{r, total}), p.Failed || total > 0
		for _, v := range r.Violations {
			violations.Bars = append(violations.Bars, s.bar(v.At, v.At, "violation", "", r.Name+": "+v.Text))
		}
	}
	p.Lanes = slices.Concat(s.faults(h, nodes), s.holders(h), []lane{
		s.latency("Latency: median (dark) and slowest (light). Red marks calls without an answer.", "writes", h.Of(history.Put, history.Swap)),
		s.latency("", "reads", h.Of(history.Get)),
		violations,
	})
	return t.Execute(w, p)
}

// faults returns a lane for each node, and one for the waits for recovery.
func (s scale) faults(h history.Events, nodes int) []lane {
	lanes := make([]lane, nodes+1)
	for i := range nodes {
		lanes[i].Name = fmt.Sprint("node ", i)
	}
	lanes[0].Heading, lanes[nodes].Name = "Faults", "recovery"
	for _, e := range h.Of(history.Fault, history.Recovery) {
		if e.Kind == history.Recovery {
			took := fmt.Sprintf("%.1f s", (e.End - e.Start).Seconds())
			lanes[nodes].Bars = append(lanes[nodes].Bars, s.bar(e.Start, e.End, "recovery", took, took+" "+e.Note))
			continue
		}
		for i := range nodes {
			if i == e.Node || e.Note == history.AllNodes {
				lanes[i].Bars = append(lanes[i].Bars, s.bar(e.Start, e.End, "fault", e.Name, e.String()+" "+e.Note))
			}
		}
	}
	return lanes
}

// holders returns a lane for the owners of each shard, and one for the holders of the long lock.
func (s scale) holders(h history.Events) (lanes []lane) {
	for _, holds := range h.Of(history.Hold).ByName() {
		l := lane{Name: holds[0].Name}
		if l.Name != workload.LongLock && l.Name != history.ShardName(holds[0].Shard) {
			continue
		}
		if len(lanes) == 0 {
			l.Heading = "Holders and owners, by node"
		}
		for _, e := range holds {
			l.Bars = append(l.Bars, s.bar(e.Start, e.End, fmt.Sprint("hold n", e.Node), fmt.Sprint(e.Node), e.String()))
		}
		lanes = append(lanes, l)
	}
	return lanes
}

// latency returns a chart of the calls, by the time of their start.
func (s scale) latency(heading, name string, calls history.Events) lane {
	width := max(time.Duration(s)/maxBuckets, minBucket)
	buckets := make([]struct {
		took       []time.Duration
		unanswered int
	}, time.Duration(s)/width+1)
	for _, e := range calls {
		b := &buckets[e.Start/width]
		if e.Outcome == history.OK || e.Outcome == history.Conflict {
			b.took = append(b.took, e.End-e.Start)
		} else {
			b.unanswered++
		}
	}
	l := lane{Heading: heading, Name: name, Chart: true}
	for i, b := range buckets {
		start := time.Duration(i) * width
		add := func(class string, height float64, tip string) {
			x := s.bar(start, min(start+width, time.Duration(s)), class, "", tip)
			x.Height = height
			l.Bars = append(l.Bars, x)
		}
		slices.Sort(b.took)
		if len(b.took) > 0 {
			median, slowest := b.took[len(b.took)/2], b.took[len(b.took)-1]
			add("slowest", height(slowest), fmt.Sprint("slowest ", slowest.Round(time.Microsecond)))
			add("median", height(median), fmt.Sprint("median ", median.Round(time.Microsecond)))
		}
		if b.unanswered > 0 {
			add("unanswered", 6, fmt.Sprint(b.unanswered, " without an answer"))
		}
	}
	return l
}

// height places a duration on an axis of five decades, from 0.1 ms to 10 s.
func height(d time.Duration) float64 {
	return math.Round(min(max(20*math.Log10(d.Seconds()/1e-4), 1), 100))
}

package admin

import (
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
)

// A graph has a bar for each minute of the last hour, oldest first.
type graph struct {
	Title, Legend string
	Peak          string // the value of the highest bar; empty if there is no bar
	Alarm         bool   // the inner bars show failures
	Bars          []bar
}

// A bar shows a value, and a smaller one inside it. In a graph, both are percentages of the peak.
type bar struct {
	Outer, Inner float64
	Text         string
}

// graphs returns the graphs of the hour before now.
func (a *activity) graphs(now time.Time, timeline []node.TimelineEvent) []graph {
	changes := map[int64]int{}
	for _, e := range timeline {
		// A change that was noticed much later may belong to any of several bars.
		if e.Kind == node.TimelineOwner && e.Previous.ID != "" && e.MaxDelay <= time.Minute {
			changes[e.Time.Truncate(time.Minute).Unix()] += len(e.Shards)
		}
	}
	whole := func(v float64) string { return number(int(v)) }
	const quantiles = "99th percentile and median"
	return []graph{
		graph{Title: "Calls", Legend: "per minute, failures in red", Alarm: true}.draw(now, whole, func(t time.Time) bar {
			m := a.at(t)
			calls, failures := int(m.calls.Load()), int(m.failures.Load())
			return bar{float64(calls), float64(failures), count(calls, "call") + ", " + number(failures) + " failed"}
		}),
		graph{Title: "Call latency", Legend: quantiles}.draw(now, latency, func(t time.Time) bar { return a.at(t).latency.bar("call") }),
		graph{Title: "Disk syncs", Legend: quantiles}.draw(now, latency, func(t time.Time) bar { return a.at(t).syncs.bar("sync") }),
		graph{Title: "Changes of owner", Legend: "shards per minute"}.draw(now, whole, func(t time.Time) bar {
			n := changes[t.Unix()]
			return bar{float64(n), float64(n), count(n, "change")}
		}),
	}
}

// draw returns g with the bars that read returns for the start of each minute.
func (g graph) draw(now time.Time, format func(float64) string, read func(time.Time) bar) graph {
	peak := 0.0
	for ago := activityMinutes - 1; ago >= 0; ago-- {
		t := now.Truncate(time.Minute).Add(-time.Duration(ago) * time.Minute)
		b := read(t)
		b.Text = t.UTC().Format("15:04") + ": " + b.Text
		g.Bars, peak = append(g.Bars, b), max(peak, b.Outer)
	}
	height := func(value float64) float64 {
		const visible = 3 // One failure among a million calls must still show.
		if value == 0 {
			return 0
		}
		return max(100*value/peak, visible)
	}
	for i, b := range g.Bars {
		g.Bars[i].Outer, g.Bars[i].Inner = height(b.Outer), height(b.Inner)
	}
	if peak > 0 {
		g.Peak = format(peak)
	}
	return g
}

func (h *histogram) bar(noun string) bar {
	high, median := h.quantile(0.99), h.quantile(0.5)
	return bar{high, median, fmt.Sprintf("%s, median %s, 99th percentile %s", count(h.count(), noun), latency(median), latency(high))}
}

// latency formats a number of seconds.
func latency(s float64) string {
	switch {
	case s >= 1:
		return fmt.Sprintf("%.1f s", s)
	case s >= 0.01:
		return fmt.Sprintf("%.0f ms", s*1e3)
	}
	return fmt.Sprintf("%.2g ms", s*1e3)
}

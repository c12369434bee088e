package check

import (
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

const (
	// goalPercent is the share of seconds in which each shard and partition must complete a write.
	goalPercent = 99
	// longestScheduleGap bounds the time between two completed runs of a schedule.
	longestScheduleGap = 10 * time.Second
	// longestSharedGap replaces goalPercent if all nodes share the fault, because all writes are slow.
	longestSharedGap = 10 * time.Second
	// longestSlowLeaderGap bounds the time without a write in a shard whose leader has become slow.
	longestSlowLeaderGap = 15 * time.Second
	// meanGoalPercent and longestTrialGap replace goalPercent beside a node whose work fails, because
	// each trial of that node stops a shard or a partition.
	meanGoalPercent = 97
	longestTrialGap = 15 * time.Second
)

// An Availability describes one shard, partition or schedule during a lasting fault.
type Availability struct {
	Class, Name string
	// Percent is the share of the measured seconds in which the work completed something.
	Percent float64
	// Gap is the longest measured time without a completion. Outage is the same for the whole fault,
	// including the time that the cluster has to adapt.
	Gap, Outage time.Duration
	// Holds is the number of holds under which the work completed something in the measured time.
	Holds int
}

// Availabilities returns the figures of all steady work for an event of kind Measured.
func Availabilities(h history.Events, measured *history.Event) (all []Availability) {
	began := measured.Start
	for _, fault := range h.Of(history.Fault) {
		if fault.Start <= measured.Start && measured.End <= fault.End {
			began = fault.Start
		}
	}
	seconds := max((measured.End-measured.Start)/time.Second, 1)
	for _, beats := range h.Of(history.Beat).ByName() {
		beats = sortedBy(beats, end)
		served, tokens := map[time.Duration]bool{}, map[uint64]bool{}
		for _, e := range beats {
			if second := (e.End - measured.Start) / time.Second; e.End >= measured.Start && second < seconds {
				served[second], tokens[e.Token] = true, true
			}
		}
		all = append(all, Availability{
			Class: beats[0].Note, Name: beats[0].Name, Percent: 100 * float64(len(served)) / float64(seconds),
			Gap: longestGap(beats, measured.Start, measured.End), Outage: longestGap(beats, began, measured.End), Holds: len(tokens),
		})
	}
	return all
}

// longestGap returns the longest part of an interval that contains none of the sorted beats.
func longestGap(beats history.Events, from, to time.Duration) (gap time.Duration) {
	for _, e := range beats {
		if from < e.End && e.End < to {
			gap, from = max(gap, e.End-from), e.End
		}
	}
	return max(gap, to-from)
}

// availability checks that all work goes on during a lasting fault. It judges durations, so an
// overloaded machine can fail it.
func availability(h history.Events, r *Result) {
	for _, m := range h.Of(history.Measured) {
		if m.Note != "" {
			r.failf(m.Start, "no progress during %s: %s", m.Name, m.Note)
		}
		all := Availabilities(h, m)
		if len(all) == 0 {
			r.failf(m.Start, "no steady work was recorded")
		}
		if m.Name == history.FailingWork {
			meanAvailability(all, history.ShardWork, m, r)
			meanAvailability(all, history.PartitionWork, m, r)
		}
		for _, a := range all {
			r.Checked++
			switch {
			case a.Class == history.ScheduleWork:
				if a.Gap > longestScheduleGap {
					r.failf(m.Start, "%s completed no run for %.1fs, want at most %v", a.Name, a.Gap.Seconds(), longestScheduleGap)
				}
			case m.Value == history.AllNodes:
				if a.Gap > longestSharedGap || a.Holds != 1 {
					r.failf(m.Start, "%s had %d holds and a gap of %.1fs, want one hold and at most %v", a.Name, a.Holds, a.Gap.Seconds(), longestSharedGap)
				}
			case m.Name == history.FailingWork:
				if a.Gap > longestTrialGap {
					r.failf(m.Start, "%s completed no write for %.1fs, want at most %v", a.Name, a.Gap.Seconds(), longestTrialGap)
				}
			case a.Percent < goalPercent:
				r.failf(m.Start, "%s completed a write in %.1f%% of the seconds, want %d%%", a.Name, a.Percent, goalPercent)
			case a.Class == history.ShardWork && m.Name == history.SlowLinks && a.Outage > longestSlowLeaderGap:
				r.failf(m.Start, "%s completed no write for %.1fs, want at most %v", a.Name, a.Outage.Seconds(), longestSlowLeaderGap)
			}
		}
	}
}

// meanAvailability checks the units of one class together.
func meanAvailability(all []Availability, class string, measured *history.Event, r *Result) {
	var sum, units float64
	for _, a := range all {
		if a.Class == class {
			sum += a.Percent
			units++
		}
	}
	if sum < meanGoalPercent*units {
		r.failf(measured.Start, "the average %s completed a write in %.1f%% of the seconds, want %d%%", class, sum/units, meanGoalPercent)
	}
}

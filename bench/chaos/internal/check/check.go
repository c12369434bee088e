// Package check judges a history. The safety checkers compare only the order of events, and never
// assume that anything is fast, so a slow machine causes no false alarm.
package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// A Result is the verdict of one checker.
type Result struct {
	Name       string
	Checked    int // the number of events that the checker judged
	Violations []Violation
}

// A Violation is a broken guarantee.
type Violation struct {
	At   time.Duration
	Text string
}

// All runs every checker.
func All(h history.Events) (results []Result) {
	for _, c := range []struct {
		name  string
		check func(history.Events, *Result)
	}{
		{"linearizability", linearizability},
		{"applied once", appliedOnce},
		{"true refusals", refusals},
		{"no overlap", overlap},
		{"no early grant", earlyGrants},
		{"rising tokens", tokens},
		{"no late write", lateWrites},
		{"safe splits", splits},
		{"fenced runs", fencedRuns},
		{"gapless watches", watches},
		{"one completion", completions},
		{"cron in order", cronOrder},
		{"one delivery", deliveries},
		{"calls under a hold", heldCalls},
		{"no lost update", increments},
		{"true listings", listings},
		{"entity sums", entitySums},
		{"bank sums", bankSums},
		{"equal replicas", equalReplicas},
		{"availability", availability},
		{"recovery", recovery},
		{"no election storm", storms},
	} {
		r := Result{Name: c.name}
		c.check(h, &r)
		slices.SortStableFunc(r.Violations, func(a, b Violation) int { return cmp.Compare(a.At, b.At) })
		results = append(results, r)
	}
	return results
}

func (r *Result) failf(at time.Duration, format string, args ...any) {
	r.Violations = append(r.Violations, Violation{at, fmt.Sprintf(format, args...)})
}

// equalReplicas checks that no verification found damage.
func equalReplicas(h history.Events, r *Result) {
	for _, e := range h.Of(history.Verified) {
		r.Checked++
		if e.Note != "" {
			r.failf(e.Start, "node %d found damage: %s", e.Node, e.Note)
		}
	}
}

// recovery checks that all activities made progress after each healing, and that no node stopped
// without a cause.
func recovery(h history.Events, r *Result) {
	for _, e := range h.Of(history.Recovery, history.Crashed) {
		r.Checked++
		switch {
		case e.Kind == history.Crashed:
			r.failf(e.Start, "node %d stopped without a fault: %s", e.Node, e.Note)
		case e.Outcome == history.Failed:
			r.failf(e.Start, "no progress for %v after healing: %s", (e.End - e.Start).Round(time.Second), e.Note)
		}
	}
}

// during reports whether the time from start to end touches one of the intervals.
func during(intervals history.Events, start, end time.Duration) bool {
	return slices.ContainsFunc(intervals, func(e *history.Event) bool { return start <= e.End && e.Start <= end })
}

// succeeded returns the events whose outcome is OK.
func succeeded(h history.Events) history.Events {
	return slices.DeleteFunc(slices.Clone(h), func(e *history.Event) bool { return e.Outcome != history.OK })
}

// sortedBy returns a copy of the events, sorted by the key.
func sortedBy[K cmp.Ordered](h history.Events, key func(*history.Event) K) history.Events {
	h = slices.Clone(h)
	slices.SortStableFunc(h, func(a, b *history.Event) int { return cmp.Compare(key(a), key(b)) })
	return h
}

func start(e *history.Event) time.Duration { return e.Start }

func end(e *history.Event) time.Duration { return e.End }

func token(e *history.Event) uint64 { return e.Token }

func revision(e *history.Event) uint64 { return e.Revision }

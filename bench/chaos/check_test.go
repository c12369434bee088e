//go:build integration

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// call returns a successful event of the given kind from start to end, in seconds.
func call(kind history.Kind, start, end int, e history.Event) *history.Event {
	e.Kind, e.Start, e.End, e.Outcome = kind, time.Duration(start)*time.Second, time.Duration(end)*time.Second, history.OK
	return &e
}

func put(start, end int, value string, revision uint64) *history.Event {
	return call(history.Put, start, end, history.Event{Value: value, Revision: revision})
}

func swap(start, end int, value string, old, revision uint64) *history.Event {
	return call(history.Swap, start, end, history.Event{Value: value, Previous: old, Revision: revision})
}

func get(start, end int, value string, revision uint64) *history.Event {
	return call(history.Get, start, end, history.Event{Value: value, Revision: revision})
}

func watch(from uint64) *history.Event {
	return call(history.Watch, 0, 0, history.Event{Revision: from})
}

func change(value string, previous, revision uint64) *history.Event {
	return call(history.Change, 99, 99, history.Event{Value: value, Previous: previous, Revision: revision})
}

func withToken(kind history.Kind, start, end int, token uint64) *history.Event {
	return call(kind, start, end, history.Event{Token: token})
}

func hold(start, end int, token uint64) *history.Event {
	return withToken(history.Hold, start, end, token)
}

func partition(start, end int, token uint64, index, size int) *history.Event {
	return call(history.Hold, start, end, history.Event{Name: history.PartitionName("p", index, size), Token: token})
}

func guarded(token, revision uint64) *history.Event {
	return call(history.Guarded, 1, 2, history.Event{Token: token, Revision: revision})
}

func job(start, end int, token uint64, result string) *history.Event {
	return call(history.Job, start, end, history.Event{Token: token, Value: result})
}

func cronRun(token, due uint64) *history.Event {
	return call(history.CronRun, 1, 2, history.Event{Token: token, Revision: due, Previous: due - 1, Value: history.WorkDone})
}

func unfinished(e *history.Event) *history.Event {
	e.Value = ""
	return as(history.Unknown, e)
}

func cronStatus(token, due uint64, completions string) *history.Event {
	return call(history.CronStatus, 3, 4, history.Event{Token: token, Revision: due, Value: completions})
}

func as(o history.Outcome, e *history.Event) *history.Event {
	e.Outcome = o
	return e
}

// Each rule of each checker rejects a history that breaks it, and no other checker does. The
// checkers accept the histories that only look wrong.
func TestChecks(t *testing.T) {
	const unknown, failed, conflict = history.Unknown, history.Failed, history.Conflict
	reject := call(history.Fault, 2, 4, history.Event{Name: "reject"})
	badClock := call(history.BadClock, 2, 9, history.Event{})
	reserved := withToken(history.Reserved, 2, 5, 1)
	writes := history.Events{put(1, 2, "a", 1), put(3, 4, "b", 2), put(5, 6, "c", 3)}
	watched := func(events ...*history.Event) history.Events { return slices.Concat(writes, events) }
	for _, c := range []struct {
		name, checker, text string // checker is empty if the history is valid
		h                   history.Events
	}{
		{"stale read", "linearizability", `get "" on node 0 from 7.000s`, watched(get(7, 8, "b", 2))},
		{"lost write", "linearizability", "fits no order", watched(get(7, 8, "", 0))},
		{"revision goes back", "linearizability", "fits no order", history.Events{put(1, 2, "a", 2), put(3, 4, "b", 1)}},
		{"failed write is read", "linearizability", "fits no order", history.Events{as(failed, put(1, 2, "a", 0)), get(3, 4, "a", 1)}},
		{"swap of an old revision", "linearizability", "fits no order", watched(swap(7, 8, "d", 2, 4))},
		{"false conflict", "linearizability", "fits no order", watched(as(conflict, swap(7, 8, "d", 3, 0)))},
		{"unknown write is undone", "linearizability", "fits no order", watched(as(unknown, put(7, 8, "d", 0)), get(9, 10, "d", 4), get(11, 12, "c", 3))},
		{"read before its write", "linearizability", "fits no order", history.Events{get(1, 2, "a", 1), as(unknown, put(3, 4, "a", 0))}},
		{"concurrent read", "", "", watched(get(3, 8, "a", 1))},
		{"unknown write commits late", "", "", watched(as(unknown, put(1, 2, "d", 0)), get(7, 8, "c", 3), get(9, 10, "d", 4))},
		{"unseen write causes a conflict", "", "", watched(as(unknown, put(1, 0, "d", 0)), as(conflict, swap(7, 8, "e", 3, 0)))},
		{"stale read under a wrong clock", "", "", watched(badClock, get(7, 8, "b", 2))},

		{"refused call is applied", "true refusals", "is at 4", history.Events{{Kind: history.Counted, Outcome: history.OK, Revision: 4, Previous: 2, Token: 1}}},
		{"retry is applied again", "applied once", "also", history.Events{put(1, 2, "a", 2), watch(1), change("a", 0, 1), change("a", 1, 2)}},

		{"grant within a lease", "no early grant", "1s before", history.Events{hold(1, 3, 1), reserved, hold(4, 6, 2)}},
		{"grant at the end of a lease", "", "", history.Events{hold(1, 3, 1), reserved, hold(5, 6, 2)}},
		{"early grant under a wrong clock", "", "", history.Events{reserved, hold(4, 6, 2), badClock}},

		{"overlap between two samples", "no overlap", "while token 1", history.Events{hold(1, 3, 1), call(history.Hold, 4, 5, history.Event{Token: 2, Previous: 1})}},
		{"two holders", "no overlap", "overlaps", history.Events{hold(1, 5, 1), hold(4, 6, 2)}},
		{"holder within another", "no overlap", "token 3 overlaps", history.Events{hold(1, 20, 1), hold(2, 3, 2), hold(12, 12, 3), badClock}},
		{"holders in turn", "", "", history.Events{hold(1, 4, 1), hold(4, 6, 2)}},

		{"token falls", "rising tokens", "follows", history.Events{hold(1, 2, 5), hold(3, 4, 4)}},
		{"token repeats", "rising tokens", "follows", history.Events{hold(1, 2, 5), hold(3, 4, 5)}},
		{"grant below an earlier hold", "rising tokens", "follows", history.Events{hold(1, 2, 5), withToken(history.Acquire, 3, 4, 4)}},
		{"fenced write is applied", "rising tokens", "applied after", history.Events{guarded(2, 1), guarded(1, 2), badClock}},
		{"slow answer with an older token", "", "", history.Events{hold(2, 3, 5), withToken(history.Acquire, 1, 4, 4)}},

		{"late write is applied", "no late write", "although its hold was lost", history.Events{{Kind: history.Late, Outcome: history.OK}}},
		{"late write may be applied", "no late write", "although its hold was lost", history.Events{{Kind: history.Late, Outcome: history.Unknown}}},
		{"late write is refused", "", "", history.Events{{Kind: history.Late, Outcome: history.Failed}}},

		{"half beside its whole", "safe splits", "before the end", history.Events{partition(1, 5, 1, 1, 2), partition(4, 6, 2, 3, 4)}},
		{"whole after its quarter", "safe splits", "before the end", history.Events{partition(1, 2, 2, 5, 8), partition(4, 6, 1, 1, 2)}},
		{"token falls at a split", "safe splits", "no larger token", history.Events{partition(1, 2, 5, 1, 2), partition(3, 4, 4, 3, 4), badClock}},
		{"halves in turn, other keys at once", "", "", history.Events{partition(1, 4, 2, 1, 2), partition(4, 6, 3, 3, 4), partition(2, 6, 1, 2, 4)}},

		{"gap", "gapless watches", "skips", watched(watch(1), change("a", 0, 1), change("c", 2, 3))},
		{"late start", "gapless watches", "skips", watched(watch(1), change("b", 1, 2))},
		{"duplicate", "gapless watches", "repeated", watched(watch(1), change("a", 0, 1), change("a", 0, 1))},
		{"other value", "gapless watches", "contradicts", watched(watch(1), change("x", 0, 1))},
		{"failed write is delivered", "gapless watches", "no write", history.Events{as(failed, put(1, 2, "a", 0)), watch(1), change("a", 0, 1)}},
		{"gap that no call saw", "gapless watches", "skips revision 1", history.Events{put(1, 2, "b", 2), watch(1), change("b", 1, 2)}},
		{"wrong predecessor", "gapless watches", "instead of 2", watched(watch(3), change("c", 1, 3))},
		{"part of the changes", "", "", watched(watch(2), change("b", 1, 2))},

		{"two results", "one completion", "two completions", history.Events{job(1, 2, 2, "2"), job(1, 3, 1, "1")}},
		{"run after completion", "one completion", "ran after", history.Events{job(1, 2, 1, "1"), as(unknown, job(3, 0, 2, ""))}},
		{"invented result", "one completion", "no run", history.Events{as(conflict, job(1, 2, 0, "7"))}},
		{"second attempt completes", "", "", history.Events{as(failed, job(1, 9, 1, "")), job(2, 3, 2, "2"), as(conflict, job(4, 5, 0, "2"))}},

		{"due time completes twice", "cron in order", "after its completion", history.Events{cronRun(1, 7), cronRun(2, 7)}},
		{"due time is left out", "cron in order", "follows", history.Events{cronRun(1, 7), cronRun(2, 9)}},
		{"cursor moves back", "cron in order", "follows", history.Events{cronRun(1, 7), cronRun(2, 6)}},
		{"attempts share a token", "cron in order", "same token", history.Events{cronRun(1, 7), cronRun(1, 8)}},
		{"unfinished work counts", "cron in order", "did not complete", history.Events{unfinished(cronRun(1, 7)), cronRun(2, 8)}},
		{"refused completion counts", "cron in order", "did not complete", history.Events{as(failed, cronRun(1, 7)), cronRun(2, 8)}},
		{"gap after Prev", "cron in order", "was told", history.Events{call(history.CronRun, 1, 2, history.Event{Revision: 7, Previous: 5})}},
		{"wrong count", "cron in order", "count 2", history.Events{cronRun(1, 7), cronRun(2, 8), cronStatus(2, 8, "3")}},
		{"earlier attempt is recorded", "cron in order", "last attempt", history.Events{as(unknown, cronRun(1, 7)), cronRun(2, 7), cronStatus(1, 7, "1")}},
		{"unfinished work is recorded", "cron in order", "last attempt", history.Events{unfinished(cronRun(1, 7)), cronStatus(1, 7, "1")}},
		{"completion without a run", "cron in order", "last attempt", history.Events{cronStatus(1, 7, "1")}},
		{"retry and unreported completion", "", "", history.Events{unfinished(cronRun(1, 7)), as(unknown, cronRun(2, 7)), cronRun(3, 8), cronStatus(3, 8, "2")}},

		{"no progress", "recovery", "no progress", history.Events{as(failed, call(history.Recovery, 1, 9, history.Event{}))}},
		{"crash", "recovery", "without a fault", history.Events{call(history.Crashed, 1, 1, history.Event{})}},

		{"storm", "no election storm", "6 elections", history.Events{withToken(history.Term, 1, 1, 2), reject, withToken(history.Term, 3, 3, 8)}},
		{"one election", "", "", history.Events{withToken(history.Term, 1, 1, 9), reject, withToken(history.Term, 3, 3, 10)}},
	} {
		found := violations(c.h)
		if got := strings.Join(slices.Sorted(maps.Keys(found)), ", "); got != c.checker {
			t.Errorf("%s: got violations %v, want those of %q", c.name, found, c.checker)
		} else if got != "" && !strings.Contains(found[got][0].Text, c.text) {
			t.Errorf("%s: got %q, want it to contain %q", c.name, found[got][0].Text, c.text)
		}
	}
}

// A long history is checked in segments. Writes with unknown outcomes do not prevent that, and a
// stale read is found on either side of a cut.
func TestChecks_LongHistory(t *testing.T) {
	const rounds = 20_000
	var h history.Events
	for i := 1; i <= rounds; i++ {
		write := put(4*i, 4*i+1, fmt.Sprint(i), uint64(i))
		if i%10 == 0 {
			write = as(history.Unknown, put(4*i, 0, fmt.Sprint(i), 0))
			h = append(h, as(history.Unknown, put(4*i, 0, fmt.Sprint("never ", i), 0)))
		}
		h = append(h, write, get(4*i+2, 4*i+3, fmt.Sprint(i), uint64(i)))
	}
	if found := violations(h); len(found) > 0 {
		t.Fatalf("got %v, want no violation", found)
	}
	for i := 249; i <= 252; i++ {
		stale := append(slices.Clone(h[:1000]), get(4*i+4, 4*i+4, fmt.Sprint(i-1), uint64(i-1)))
		if violations(stale)["linearizability"] == nil {
			t.Errorf("a stale read after round %d was not found", i)
		}
	}
}

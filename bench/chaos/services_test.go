//go:build integration

package main

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node/nodetest"
)

// wantViolation checks that h violates the named check and no other, or none if the name is empty.
func wantViolation(t *testing.T, h history.Events, name string) {
	t.Helper()
	found := violations(h)
	if got := slices.Collect(maps.Keys(found)); name == "" && len(got) > 0 || name != "" && !slices.Equal(got, []string{name}) {
		t.Errorf("got %v, want a violation of %q only", found, name)
	}
}

// Each rule for requests, counters and lists has a history that breaks it.
func TestChecks_Services(t *testing.T) {
	const delivery, updates, lists = "one delivery", "no lost update", "true listings"
	request := func(o history.Outcome, by string) *history.Event {
		return &history.Event{Kind: history.Request, ID: 1, Outcome: o, Value: by}
	}
	handled := &history.Event{Kind: history.Handled, Stream: 1, Value: "a"}
	increment := func(node int, token, read uint64, at time.Duration, o history.Outcome) *history.Event {
		return &history.Event{Kind: history.Increment, Node: node, Token: token, Previous: read, Start: at, End: at + 10, Revision: uint64(at), Outcome: o}
	}
	first := increment(0, 5, 0, 10, history.OK)
	registered := &history.Event{Kind: history.Registered, Start: 2, Value: "a", Note: "uuid"}
	listed := func(at time.Duration, addr, node string) *history.Event {
		return &history.Event{Kind: history.Listed, Start: at, Value: addr, Note: node}
	}
	for name, c := range map[string]struct {
		h    history.Events
		want string
	}{
		"Answered":          {history.Events{request(history.OK, "a"), handled}, ""},
		"AnswerLost":        {history.Events{request(history.Unknown, ""), handled}, ""},
		"HandledTwice":      {history.Events{request(history.Unknown, ""), handled, handled}, delivery},
		"RefusedButHandled": {history.Events{request(history.Failed, ""), handled}, delivery},
		"NotHandled":        {history.Events{request(history.OK, "a")}, delivery},
		"OtherAnswer":       {history.Events{request(history.OK, "b"), handled}, delivery},
		"SameHolder":        {history.Events{first, increment(0, 5, 1, 20, history.OK)}, ""},
		"UnknownApplied":    {history.Events{first, increment(0, 5, 1, 20, history.Unknown), increment(1, 6, 2, 30, history.OK)}, ""},
		"UnknownNotApplied": {history.Events{first, increment(0, 5, 1, 20, history.Unknown), increment(1, 6, 1, 30, history.OK)}, ""},
		"FailedButApplied":  {history.Events{first, increment(0, 5, 1, 20, history.Failed), increment(1, 6, 2, 30, history.OK)}, updates},
		"TwoAtOnce":         {history.Events{first, increment(1, 6, 1, 19, history.OK)}, updates},
		"TokenFalls":        {history.Events{first, increment(1, 4, 1, 20, history.OK)}, updates},
		"TokenShared":       {history.Events{first, increment(1, 5, 1, 20, history.OK)}, updates},
		"UpdateLost":        {history.Events{first, increment(1, 6, 0, 20, history.OK)}, updates},
		"Listed":            {history.Events{registered, listed(3, "a", "uuid")}, ""},
		"ListedEarly":       {history.Events{registered, listed(1, "a", "uuid")}, lists},
		"OtherAddress":      {history.Events{registered, listed(3, "b", "uuid")}, lists},
		"OtherNode":         {history.Events{registered, listed(3, "a", "other")}, lists},
	} {
		t.Run(name, func(t *testing.T) { wantViolation(t, c.h, c.want) })
	}
}

// A rolling restart fails no forwarded request and no call to a discovered service, and every holder
// of a partition saves its cursor.
func TestServices_RollingRestart(t *testing.T) {
	t.Parallel()
	var events history.Log
	var began, ended time.Duration
	var closing [3]struct{ began, ended time.Duration } // by node
	busy := func(c *workload.Client) { c.Load = 5 }
	synctest.Test(t, func(t *testing.T) {
		v := newVirtualCluster(t, 3, nodetest.Options{Shards: 2}, &events, busy, workload.Forwarding, workload.Discovery, workload.Cursors)
		v.c.AwaitSettled()
		began = v.now()
		for i := range 3 {
			if err := v.c.Node(i).HandOver(t.Context()); err != nil {
				t.Errorf("hand over node %d: %v", i, err)
			}
			time.Sleep(time.Second) // The process serves until its clients have noticed.
			closing[i].began = v.now()
			v.Shutdown(i)
			<-v.c.Node(i).Done()
			closing[i].ended = v.now()
			if err := v.Start(i); err != nil {
				t.Fatal(err)
			}
			v.c.AwaitSettled()
		}
		ended = v.now()
	})
	h := events.Events()
	wantViolation(t, h, "")
	succeeded := map[string]int{}
	for _, e := range h.Of(history.Request, history.Increment) {
		endedWhileClosing := e.End >= closing[e.Node].began && e.End <= closing[e.Node].ended
		switch {
		case e.End < began || e.End >= ended: // The cluster was starting or stopping, or the client has exited.
		case e.Name == history.ForwardedService && endedWhileClosing: // A real process shuts its server down before its node.
		case e.Outcome == history.OK:
			succeeded[e.Name]++
		case e.Kind == history.Request || e.Outcome == history.Failed:
			t.Errorf("%v did not succeed: %s", e, e.Note)
		}
	}
	for _, name := range []string{history.ForwardedService, history.DiscoveredService, "account 0", "cursor 0"} {
		if succeeded[name] == 0 {
			t.Errorf("got the successes %v, want some of %q", succeeded, name)
		}
	}
}

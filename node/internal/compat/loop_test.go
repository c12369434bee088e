//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

const (
	loopName = "subscriptions"
	// cancelledKey is a failing key that is no longer listed after the pause.
	cancelledKey = "customer-07"
	// loopSettles is ample virtual time for a loop to run its due rounds, and to store its positions.
	loopSettles = 20 * time.Second
)

// A pausedLoop is a loop with a schedule that a release has paused between two rounds. Its failing keys owe
// different rounds.
type pausedLoop struct {
	protocol.ScheduledLoop
	Finished []time.Time // the rounds before the pause
	Missed   []time.Time // the rounds that are due during the pause

	// These fields are nil before release 0.12.0.

	Redone  map[string]time.Time // by key, the round that Redo has requested during the pause
	History []sweep.Round
}

// writeLoop runs three rounds on all nodes, and pauses the loop. That takes over a minute, because a round waits
// for 30 s before it reports a key as failing.
func writeLoop(t *testing.T, c *rig.Cluster) *pausedLoop {
	now := time.Now().UTC().Truncate(time.Second)
	l := &pausedLoop{
		Finished: []time.Time{now.Add(10 * time.Second), now.Add(11 * time.Second), now.Add(12 * time.Second)},
		Missed:   []time.Time{now.Add(3 * time.Minute), now.Add(3*time.Minute + time.Second)},
	}
	l.Due = slices.Concat(l.Finished, l.Missed, []time.Time{now.AddDate(1, 0, 0)})
	for i := range 60 {
		l.Keys = append(l.Keys, fmt.Sprintf("customer-%02d", i))
	}
	l.FailsFrom = map[string]time.Time{
		cancelledKey: l.Finished[0], "customer-18": l.Finished[0], "customer-29": l.Finished[0],
		"customer-31": l.Finished[1], "customer-42": l.Finished[1], "customer-53": l.Finished[0],
	}
	l.ListedIn = map[string]protocol.DueTimes{"customer-53": {l.Finished[0], l.Finished[2]}}    // Its debts have a gap.
	l.Redone = map[string]time.Time{"customer-00": l.Finished[1], "customer-31": l.Finished[0]} // a good and a failing key
	spec, err := json.Marshal(l.ScheduledLoop)
	must(t, err)
	for i := range c.Len() {
		c.Must(i, protocol.Request{Op: "scheduled-loop", Key: loopName, Value: string(spec)})
	}
	for _, round := range l.Finished {
		await(t, c, 0, "get", loopName, func(finished time.Time) bool { return !finished.Before(round) })
	}
	c.Must(0, protocol.Request{Op: "pause-loop", Key: loopName})
	l.checkStatus(t, await(t, c, 0, "loop-status", loopName, func(s sweep.Status) bool { return s.Paused }))
	for key, round := range l.Redone {
		c.Must(0, protocol.Request{Op: "redo", Key: loopName, Value: key, Start: round})
	}
	l.History = await(t, c, 0, "loop-history", loopName, func(all []sweep.Round) bool { return len(all) == len(l.Finished) })
	return l
}

// checkStatus checks that s shows the pause, the last round before the pause, and each failing key's oldest round.
func (l *pausedLoop) checkStatus(t *testing.T, s sweep.Status) {
	t.Helper()
	last := l.Finished[len(l.Finished)-1]
	if !s.Paused || !s.Finished.Equal(last) || s.Failing != len(l.FailsFrom) {
		t.Errorf("loop: got %+v, want a pause after the round %v, with %d failing keys", s, last, len(l.FailsFrom))
	}
	oldest := map[string]time.Time{}
	for _, f := range s.Failures {
		oldest[f.Key] = f.Round
	}
	if diff := cmp.Diff(l.FailsFrom, oldest); diff != "" {
		t.Errorf("oldest rounds of the failing keys (-want +got):\n%s", diff)
	}
}

// checkContinues runs the loop on all nodes, where no key fails any more. No key is called during the pause.
// Afterwards, each key gets exactly the rounds that it owes, its Redo and the missed rounds that list it, in order.
func (l *pausedLoop) checkContinues(t *testing.T, c *nodetest.Cluster) {
	if l == nil {
		return
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	calls := l.start(ctx, c)
	if c.Len() == 1 { // A sole node waits a minute for a second clock, and would call nothing without the pause either.
		time.Sleep(time.Minute)
	}
	time.Sleep(max(time.Until(l.Missed[len(l.Missed)-1]), 0) + loopSettles)
	status, err := sweep.Get(ctx, c.Node(0), loopName)
	must(t, err)
	l.checkStatus(t, status)
	history, err := sweep.History(ctx, c.Node(0), loopName)
	must(t, err)
	if diff := cmp.Diff(l.History, history); diff != "" {
		t.Errorf("history of the loop (-want +got):\n%s", diff)
	}
	calls.want(t, "during the pause", map[string][]time.Time{}, nil)

	must(t, sweep.Resume(ctx, c.Node(0), loopName))
	time.Sleep(loopSettles)
	for key := range l.Redone { // A Redo follows the key's debts, but may come between the missed rounds.
		calls.sortLast(key, 1+len(l.Missed))
	}
	calls.want(t, "after the pause", l.remainingRounds(), l.Missed)
	status, err = sweep.Get(ctx, c.Node(0), loopName)
	if err != nil || status.Paused || status.Failing != 0 {
		t.Errorf("resumed loop: got %+v, %v, want no pause and no failing keys", status, err)
	}
}

// start runs the loop on all nodes until ctx ends.
func (l *pausedLoop) start(ctx context.Context, c *nodetest.Cluster) *loopCalls {
	calls := &loopCalls{rounds: map[string][]time.Time{}}
	loop := sweep.Loop{Name: loopName, Schedule: l.Due, Do: calls.do, Finished: calls.finish}
	loop.Keys = func(context.Context) ([]string, error) {
		return slices.DeleteFunc(slices.Clone(l.Keys), func(key string) bool { return key == cancelledKey }), nil
	}
	for _, n := range c.Nodes() {
		go loop.Run(ctx, n) // Stops with ctx.
	}
	return calls
}

// remainingRounds returns the rounds that each key must get after the pause.
func (l *pausedLoop) remainingRounds() map[string][]time.Time {
	rounds := map[string][]time.Time{}
	for key, first := range l.FailsFrom {
		rounds[key] = l.Finished[slices.IndexFunc(l.Finished, first.Equal):]
		if listed, isLimited := l.ListedIn[key]; isLimited {
			rounds[key] = listed
		}
	}
	for key, round := range l.Redone {
		rounds[key] = append(slices.Clone(rounds[key]), round)
	}
	for _, key := range l.Keys {
		if key != cancelledKey {
			rounds[key] = slices.Concat(rounds[key], l.Missed)
		}
	}
	return rounds
}

// loopCalls records the calls of a loop's functions.
type loopCalls struct {
	mu       sync.Mutex             // guards the fields below
	rounds   map[string][]time.Time // of Do, by key
	finished []time.Time            // the rounds of Finished
}

func (c *loopCalls) do(_ context.Context, p sweep.Part, key string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rounds[key] = append(c.rounds[key], p.Round())
	return nil
}

func (c *loopCalls) finish(_ context.Context, s sweep.Status) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finished = append(c.finished, s.Round)
	return nil
}

// sortLast sorts the rounds of a key's last n calls.
func (c *loopCalls) sortLast(key string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rounds := c.rounds[key]
	slices.SortFunc(rounds[max(0, len(rounds)-n):], time.Time.Compare)
}

func (c *loopCalls) want(t *testing.T, when string, rounds map[string][]time.Time, finished []time.Time) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if diff := cmp.Diff(rounds, c.rounds); diff != "" {
		t.Errorf("calls of Do %s (-want +got):\n%s", when, diff)
	}
	if diff := cmp.Diff(finished, c.finished); diff != "" {
		t.Errorf("calls of Finished %s (-want +got):\n%s", when, diff)
	}
}

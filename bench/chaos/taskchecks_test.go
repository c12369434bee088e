//go:build integration

package main

import (
	"testing"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// Each way in which a key can have two valid runs is a violation.
func TestChecks_Tasks(t *testing.T) {
	for name, c := range map[string]struct {
		earlier history.Event // beside a run with token 2 from 10 to 20
		want    string
	}{
		"WriteBefore":  {history.Event{Kind: history.Guarded, Token: 1, Start: 9, End: 12, Outcome: history.OK}, ""},
		"WriteRefused": {history.Event{Kind: history.Guarded, Token: 1, Start: 11, End: 12, Outcome: history.Failed}, ""},
		"WriteAfter":   {history.Event{Kind: history.Guarded, Token: 1, Start: 11, End: 12, Outcome: history.OK}, "fenced runs"},
		"SlowBatch":    {history.Event{Kind: history.Increment, Token: 1, Start: 5, End: 12, Outcome: history.OK}, "fenced runs"},
		"BothTrusted":  {history.Event{Kind: history.Hold, Token: 1, Start: 5, End: 12}, "no overlap"},
		"SameToken":    {history.Event{Kind: history.Hold, Token: 2, Start: 5, End: 8}, "rising tokens"},
	} {
		c.earlier.Name = history.TaskName("feeds", "a")
		run := &history.Event{Kind: history.Hold, Name: c.earlier.Name, Token: 2, Start: 10, End: 20}
		t.Run(name, func(t *testing.T) { wantViolation(t, history.Events{&c.earlier, run}, c.want) })
	}
}

//go:build integration

package cron_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// History shows the last ten attempts, newest first, with their nodes and outcomes.
func TestHistory(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		_, err := cron.History(t.Context(), f.Node(0), name)
		wantError(t, "History of an unknown schedule", err, node.ErrNotFound)
		started := make(chan int)
		f.options.Start = night(-12)
		f.work = func(ctx context.Context, i int, job cron.Job) error {
			switch {
			case job.Due.Before(night(-1)):
				return nil
			case job.Attempt == 1:
				time.Sleep(time.Second)
				return errors.New("no rates")
			}
			started <- i
			<-ctx.Done()
			return ctx.Err()
		}
		f.startAll()
		f.Kill(<-started)
		n := f.Node(<-started)
		got, err := cron.History(t.Context(), n, name)
		if err != nil || len(got) != 10 || got[0].Node != n.Name() || time.Since(got[0].Began) > time.Second {
			t.Fatalf("got %+v, %v, want ten attempts, the latest just begun on %s", got, err, n.Name())
		}
		begun, _, _ := f.log()
		for i, want := range []cron.Attempt{
			{Due: night(-1), Number: 3, Outcome: cron.OutcomeRunning},
			{Due: night(-1), Number: 2, Outcome: cron.OutcomeInterrupted},
			{Due: night(-1), Number: 1, Outcome: cron.OutcomeFailed, Took: time.Second, Error: "no rates"},
			{Due: night(-2), Number: 1, Outcome: cron.OutcomeCompleted},
		} {
			want.Token, want.Node, want.Began = begun[len(begun)-1-i].Token, got[i].Node, got[i].Began
			if got[i] != want {
				t.Errorf("attempt %d: got %+v, want %+v", i, got[i], want)
			}
		}
	})
}

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// The status and the dashboard show a round as running until its bad key is reported, and then as finished.
func TestStatus_Loops(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		l := sweep.Loop{Name: "<x-bad>/nightly", Every: 24 * time.Hour}
		l.Keys = func(context.Context) ([]string, error) { return []string{"good", "bad"}, nil }
		l.Do = func(_ context.Context, _ sweep.Part, key string) error {
			if key == "bad" {
				return errors.New("refused")
			}
			return nil
		}
		go l.Run(t.Context(), c.Node(0)) // Stops with the test.
		withoutTiming := cmpopts.IgnoreFields(admin.Loop{}, "FinishedAt", "Took")
		wantLoop := func(want admin.Loop, text string) {
			t.Helper()
			if diff := cmp.Diff([]admin.Loop{want}, must(s.Status(t.Context())).Loops, withoutTiming); diff != "" {
				t.Error(diff)
			}
			if body := s.want("GET ui/overview", "", 200, text).body; strings.Contains(body, "<x-bad") {
				t.Errorf("the page does not escape the name:\n%s", body)
			}
		}
		want := admin.Loop{Name: l.Name, Every: 24 * 3600, Round: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}
		want.Next = want.Round.Add(l.Every)
		want.State = admin.LoopRunning
		want.Parts = 1
		want.Done = 1
		want.Owing = 1
		want.Keys = 2
		time.Sleep(15 * time.Second)
		wantLoop(want, "round of 2000-01-01 00:00:00 running")
		time.Sleep(30 * time.Second)
		want.Finished = want.Round
		want.State = admin.LoopIdle
		want.PartsFinished = 1
		want.Failing = 1
		wantLoop(want, "1 key failing")
	})
}

// The status has all loops, although each needs a read from another node on a slow network.
func TestStatus_ManyLoops(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 1, NoReplicas: 1, Delay: 20 * time.Millisecond}, func(t *testing.T, c *nodetest.Cluster) {
		const count = 60
		for i := range count {
			l := sweep.Loop{Name: fmt.Sprint("loop-", i), Every: time.Hour, Concurrency: 1}
			l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
			l.Do = func(context.Context, sweep.Part, string) error { return nil }
			go l.Run(t.Context(), c.Node(0)) // Stops with the test.
		}
		time.Sleep(10 * time.Second)
		if got := must(serve(t, c.Node(1), tokens()).Status(t.Context())).Loops; len(got) != count {
			t.Errorf("got %d loops, want %d", len(got), count)
		}
	})
}

package cron_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/nodetest"
)

const dateAndTime = "Jan 2 15:04"

// A service is one node that is redeployed at the moments that matter, and is down in between.
type service struct {
	*nodetest.Cluster
	t       *testing.T
	start   time.Time // cron.Options.Start of the next deployment
	failure error     // returned by the function
	runs    []string  // the due times that have succeeded
}

// in2000 parses a time in UTC. January 1 is a Saturday.
func in2000(t *testing.T, text string) time.Time {
	at, err := time.Parse("2006 "+dateAndTime, "2000 "+text)
	must(t, err)
	return at
}

// deploy runs a schedule for a few seconds from each of the times.
func (s *service) deploy(expr string, times ...string) {
	schedule, err := cron.Parse(expr, time.UTC)
	must(s.t, err)
	for _, at := range times {
		s.SkipTo(in2000(s.t, at), nil)
		s.AwaitReady()
		ctx, cancel := context.WithCancel(s.t.Context())
		time.AfterFunc(5*time.Second, cancel)
		o := &cron.Options{Start: s.start, Logger: slog.New(slog.DiscardHandler)}
		err := cron.Run(ctx, s.Node(0), name, schedule, o, func(_ context.Context, job cron.Job) error {
			if s.failure == nil {
				s.runs = append(s.runs, job.Due.Format(dateAndTime))
			}
			return s.failure
		})
		wantError(s.t, "Run", err, context.Canceled)
	}
}

// store writes the record of the schedule.
func (s *service) store(record string) {
	_, err := s.Node(0).Shard(name).Put(s.t.Context(), "oarlock/cron/billing%2Fnightly/state", []byte(record), nil)
	must(s.t, err)
}

// Run follows the rule for a changed schedule, and a corrected Start. TestTimeline_Stories has many more cases.
func TestRun_Edits(t *testing.T) {
	for title, c := range map[string]struct {
		story func(*service)
		want  []string
	}{
		"RollbackOfALaterHour": {func(s *service) {
			s.deploy("0 2 * * *", "Jan 3 01:00", "Jan 3 02:00")
			s.deploy("0 3 * * *", "Jan 3 02:30", "Jan 3 03:00")
			s.deploy("0 2 * * *", "Jan 3 09:00", "Jan 4 02:00")
		}, []string{"Jan 3 02:00", "Jan 4 02:00"}},
		"MorningIsDropped": {func(s *service) {
			s.deploy("0 6,18 * * *", "Jan 3 01:00", "Jan 3 06:00")
			s.deploy("0 18 * * *", "Jan 3 12:00", "Jan 3 18:00")
		}, []string{"Jan 3 06:00", "Jan 3 18:00"}},
		"TypoIsCorrectedInAPause": {func(s *service) {
			s.deploy("* 2 * * *", "Jan 3 01:00", "Jan 3 02:00")
			must(s.t, cron.Pause(s.t.Context(), s.Node(0), name))
			s.deploy("* 2 * * *", "Jan 3 02:30")
			s.deploy("0 2 * * *", "Jan 3 09:00")
			must(s.t, cron.Resume(s.t.Context(), s.Node(0), name))
			s.deploy("0 2 * * *", "Jan 4 02:00")
		}, []string{"Jan 3 02:00", "Jan 4 02:00"}},
		"LaterDayOfTheMonth": {func(s *service) {
			s.deploy("0 2 1 * *", "Jan 1 01:00", "Jan 1 02:00")
			s.deploy("0 2 5 * *", "Jan 3 12:00", "Feb 6 12:00")
		}, []string{"Jan 1 02:00", "Feb 5 02:00"}},
		"EarlierDayOfTheMonth": {func(s *service) {
			s.deploy("0 2 L * *", "Jan 1 01:00", "Jan 31 02:00")
			s.deploy("0 2 15 * *", "Feb 20 12:00", "Mar 16 12:00")
		}, []string{"Jan 31 02:00", "Feb 15 02:00", "Mar 15 02:00"}},
		"UpgradeMovesTheDay": {func(s *service) {
			s.store(`{"v":1,"schedule":"0 2 1 * * in UTC","start":"2000-01-01T00:00:00Z","cursor":"2000-01-01T02:00:00Z",
				"next":"2000-02-01T02:00:00Z","lastScheduled":"2000-01-01T02:00:00Z","last":"2000-01-01T02:00:00Z","lastDate":"2000-01-01"}`)
			s.deploy("0 2 5 * *", "Jan 3 12:00", "Feb 6 12:00")
		}, []string{"Feb 5 02:00"}},
		"FailingRunIsMarkedComplete": {func(s *service) {
			s.failure = errors.New("no rates")
			s.deploy("0 2 1 * *", "Jan 1 01:00", "Jan 1 02:00")
			must(s.t, cron.Complete(s.t.Context(), s.Node(0), name, time.Now()))
			s.failure = nil
			s.deploy("0 2 5 * *", "Jan 3 12:00", "Feb 6 12:00")
		}, []string{"Feb 5 02:00"}},
		"StartIsPostponed": {func(s *service) {
			s.start = in2000(s.t, "Jan 5 00:00")
			s.deploy("0 2 * * *", "Jan 3 12:00")
			s.start = in2000(s.t, "Jan 8 00:00")
			s.deploy("0 2 * * *", "Jan 4 12:00", "Jan 8 02:00")
		}, []string{"Jan 8 02:00"}},
		"StartIsBroughtForward": {func(s *service) {
			s.deploy("0 2 * * *", "Jan 3 12:00")
			s.start = in2000(s.t, "Jan 2 00:00")
			s.deploy("0 2 * * *", "Jan 3 13:00")
		}, []string{"Jan 2 02:00", "Jan 3 02:00"}},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &service{Cluster: nodetest.New(t, 1, nil), t: t}
				s.AwaitReady()
				c.story(s)
				if diff := cmp.Diff(c.want, s.runs); diff != "" {
					t.Errorf("runs (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// Health names callers whose schedules have differed for five minutes, also while a run keeps their steps waiting.
func TestRun_CallersDiffer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 2, &nodetest.Options{NoReplicas: 1})
		c.AwaitReady()
		var callers sync.WaitGroup
		t.Cleanup(callers.Wait)
		call := func(i int, s cron.Schedule) context.CancelFunc {
			ctx, cancel := context.WithCancel(t.Context())
			o := &cron.Options{Start: night(-2), Logger: slog.New(slog.DiscardHandler)}
			callers.Go(func() { // stops with ctx
				cron.Run(ctx, c.Node(i), name, s, o, func(ctx context.Context, _ cron.Job) error {
					<-ctx.Done()
					return ctx.Err()
				})
			})
			return cancel
		}
		const warning = `differs between nodes ("0 3 * * * in UTC" on node-1; "30 2 * * * in UTC" on node-0)`
		wantWarning := func(when string, want bool) {
			for _, n := range c.Nodes() {
				health, err := n.Health(t.Context())
				must(t, err)
				if got := fmt.Sprint(health.Warnings); strings.Contains(got, warning) != want {
					t.Errorf("%s, %s: got the warnings %s, want the difference: %v", when, n.Name(), got, want)
				}
			}
		}
		call(0, nightly)
		stop := call(1, cron.Daily(3, 0, time.UTC))
		time.Sleep(295 * time.Second)
		wantWarning("during a rollout", false)
		time.Sleep(10 * time.Second)
		wantWarning("after five minutes", true)
		stop()
		time.Sleep(5 * time.Second)
		wantWarning("after the other service has stopped", false)
	})
}

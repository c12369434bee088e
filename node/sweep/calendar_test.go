package sweep_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
)

// inJanuary returns a time in the first month of virtual time.
func inJanuary(day, hour, minute int) time.Time {
	return time.Date(2000, 1, day, hour, minute, 0, 0, time.UTC)
}

// An account notes the due times for which one customer was billed.
type account struct {
	t *testing.T

	mu     sync.Mutex // guards nights
	nights []string
}

func (a *account) bill(due time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nights = append(a.nights, due.UTC().Format("Jan 2 15:04"))
}

func (a *account) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.nights)
}

func (a *account) want(nights ...string) {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if diff := cmp.Diff(nights, a.nights); diff != "" {
		a.t.Errorf("billed nights (-want +got):\n%s", diff)
	}
}

// loop returns a loop that bills the account.
func (a *account) loop(expr string) sweep.Loop {
	schedule, err := cron.Parse(expr, time.UTC)
	if err != nil {
		a.t.Fatal(err)
	}
	l := sweep.Loop{Name: "billing", Schedule: schedule}
	l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
	l.Do = func(_ context.Context, p sweep.Part, _ string) error {
		a.bill(p.Round())
		return nil
	}
	return l
}

// deployAt restarts the cluster at a time, and lets a service run for ten seconds.
func deployAt(t *testing.T, c *nodetest.Cluster, at time.Time, service func(context.Context, *node.Node) error) {
	c.SkipTo(at, func(n *node.Node) {
		go service(t.Context(), n) // stops with the node
	})
	time.Sleep(10 * time.Second)
}

// The manual's steps convert a job to a loop and back, although each deployment spans a due time.
func TestLoop_Start_TakesOverFromAJob(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		a := &account{t: t}
		loop := a.loop("0 2 * * *")
		job := func(ctx context.Context, n *node.Node) error {
			o := &cron.Options{Logger: slog.New(slog.DiscardHandler)}
			return cron.Run(ctx, n, "billing", cron.Daily(2, 0, time.UTC), o, func(_ context.Context, job cron.Job) error {
				a.bill(job.Due)
				return nil
			})
		}
		deployAt(t, c, inJanuary(1, 1, 0), job)
		deployAt(t, c, inJanuary(1, 2, 0), job)
		pauseErr := cron.Pause(t.Context(), c.Node(0), "billing")
		status, err := cron.Get(t.Context(), c.Node(0), "billing")
		if err := errors.Join(pauseErr, err); err != nil {
			t.Fatal(err)
		}
		loop.Start = status.Last
		deployAt(t, c, inJanuary(2, 2, 5), loop.Run)
		a.want("Jan 1 02:00", "Jan 2 02:00")

		deployAt(t, c, inJanuary(3, 2, 5), job)
		err = cron.Complete(t.Context(), c.Node(0), "billing", inJanuary(2, 2, 0))
		if err := errors.Join(err, cron.Resume(t.Context(), c.Node(0), "billing")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		a.want("Jan 1 02:00", "Jan 2 02:00", "Jan 3 02:00")
	})
}

// Start can be corrected before the first round, and an unusable Start is refused.
func TestLoop_Start_IsCorrected(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		a := &account{t: t}
		l := a.loop("0 2 * * *")
		l.Start = inJanuary(3, 0, 0)
		deployAt(t, c, inJanuary(1, 12, 0), l.Run)
		l.Start = inJanuary(5, 0, 0)
		deployAt(t, c, inJanuary(2, 12, 0), l.Run)
		deployAt(t, c, inJanuary(5, 12, 0), l.Run)
		a.want("Jan 5 02:00")

		withEvery, tooEarly := l, l
		withEvery.Schedule = nil
		withEvery.Every = time.Hour
		tooEarly.Start = time.Unix(-1, 0)
		for _, l := range []sweep.Loop{withEvery, tooEarly} {
			if err := l.Run(t.Context(), c.Node(0)); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "Start is") {
				t.Errorf("got %v, want ErrInvalid for Start", err)
			}
		}
	})
}

// No round of a mistaken schedule begins during a pause, so none is left when the schedule has been corrected.
func TestLoop_ScheduleIsCorrectedInAPause(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		a := &account{t: t}
		typo, corrected := a.loop("* 2 * * *"), a.loop("0 2 * * *")
		deployAt(t, c, inJanuary(1, 1, 0), typo.Run)
		deployAt(t, c, inJanuary(1, 2, 0), typo.Run)
		if err := sweep.Pause(t.Context(), c.Node(0), "billing"); err != nil {
			t.Fatal(err)
		}
		deployAt(t, c, inJanuary(1, 2, 30), typo.Run)
		deployAt(t, c, inJanuary(2, 9, 0), corrected.Run)
		a.want("Jan 1 02:00")
		if err := sweep.Resume(t.Context(), c.Node(0), "billing"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		a.want("Jan 1 02:00", "Jan 2 02:00")
	})
}

// Health names processes that have run one loop with different pools for five minutes.
func TestLoop_PoolsDiffer(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		for i, name := range []string{"shop", "mail"} {
			p, err := pool.Open(t.Context(), c.Node(i), name, 2)
			if err != nil {
				t.Fatal(err)
			}
			l := (&account{t: t}).loop("0 2 * * *")
			l.Pool = p
			go l.Run(t.Context(), c.Node(i)) // stops with the test
		}
		time.Sleep(310 * time.Second)
		const declared = `"0 2 * * * in UTC" with the pool`
		want := fmt.Sprintf(`loop "billing" differs between nodes (%s "mail" on node-1; %s "shop" on node-0)`, declared, declared)
		for _, n := range c.Nodes() {
			health, err := n.Health(t.Context())
			if err != nil || !slices.ContainsFunc(health.Warnings, func(w string) bool { return strings.Contains(w, want) }) {
				t.Errorf("%s: got the warnings %q, %v, want %q", n.Name(), health.Warnings, err, want)
			}
		}
	})
}

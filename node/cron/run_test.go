package cron_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

var (
	nightly    = cron.Daily(2, 30, time.UTC)
	firstNight = time.Date(2000, 1, 1, 2, 30, 0, 0, time.UTC) // virtual time begins at midnight
)

func night(i int) time.Time { return firstNight.AddDate(0, 0, i) }

// Each due time runs once and on time, Prev links the runs, and storage stays constant.
func TestRun_OnTime(t *testing.T) {
	withFleet(t, cron.Every(2*time.Second), func(t *testing.T, f *fleet) {
		f.work = func(ctx context.Context, i int, job cron.Job) error {
			if late := time.Since(job.Due); late < 0 || late > 100*time.Millisecond {
				t.Errorf("%v started %v late", job.Due, late)
			}
			_, err := f.Node(i).Shard(name).Guarded(job.Hold).Add(ctx, "runs", 1)
			return err
		}
		stop := f.startAll()
		done := f.awaitCompleted(10)
		f.wantBegun(10)
		for i, job := range done[1:] {
			if !job.Prev.Equal(done[i].Due) || job.Due.Sub(job.Prev) != 2*time.Second || job.Attempt != 1 {
				t.Errorf("got %+v after %+v", job, done[i])
			}
		}
		time.Sleep(time.Second)
		stop()
		f.runs.Wait()
		want := cron.Status{
			Name: name, Schedule: "@every 2s", Next: done[9].Due.Add(2 * time.Second),
			Last: done[9].Due, LastToken: done[9].Token, Completed: 10,
		}
		if diff := cmp.Diff(want, f.status()); diff != "" {
			t.Errorf("status (-want +got):\n%s", diff)
		}
		wantStored(t, f.Node(0), 1)
	})
}

// wantStored checks that the schedule has at most the given number of records, and no idle job.
func wantStored(t *testing.T, n *node.Node, records int) {
	t.Helper()
	list, err := n.Shard(name).List(t.Context(), "oarlock/cron/billing", nil)
	must(t, err)
	for rec, err := range list.All() {
		must(t, err)
		records--
		if records < 0 || len(rec.Value) > 4096 {
			t.Errorf("unexpected record %q of %d bytes", rec.Key, len(rec.Value))
		}
	}
	for job, err := range n.Shard(name).Jobs(t.Context(), "") {
		t.Errorf("unexpected job %+v, %v", job, err)
	}
}

// Errors, panics and timeouts are retried with a backoff that all nodes respect. After MaxFailures
// the due time is recorded as skipped, and the next run's Prev covers it.
func TestRun_Failures(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		start := night(-2).Add(-time.Hour)
		f.options = cron.Options{Start: start, Timeout: time.Second, MaxFailures: 5, MaxBackoff: 4 * time.Second}
		var began []time.Time
		f.work = func(ctx context.Context, _ int, job cron.Job) error {
			if job.Due.Equal(night(-1)) {
				return nil
			}
			began = append(began, time.Now())
			switch job.Attempt {
			case 1:
				panic("bad row")
			case 2:
				<-ctx.Done()
				return ctx.Err()
			}
			return errors.New(strings.Repeat("é", 5000))
		}
		f.startAll()
		f.awaitStatus("the panic", func(s cron.Status) bool { return strings.HasPrefix(s.LastError, "panic: bad row") })
		if done := f.awaitCompleted(1); !done[0].Prev.Equal(start) {
			t.Errorf("Prev: got %v, want %v", done[0].Prev, start)
		}
		var gaps []time.Duration
		for i := range began[1:] {
			gaps = append(gaps, began[i+1].Sub(began[i]).Truncate(time.Second)/time.Second)
		}
		if diff := cmp.Diff([]time.Duration{1, 1 + 2, 4, 4}, gaps); diff != "" {
			t.Errorf("seconds between attempts (-want +got):\n%s", diff)
		}
		s := f.status()
		want := []cron.Skip{{First: night(-2), Last: night(-2), Count: 1, Failed: true}}
		if !cmp.Equal(s.Skips, want) || len(s.LastError) != 1024 || !s.LastErrorDue.Equal(night(-2)) {
			t.Errorf("got %+v, want skips %v and the error", s, want)
		}
	})
}

// MaxCatchUp runs only the latest due times and records the others, however many there are.
func TestRun_MaxCatchUp(t *testing.T) {
	withFleet(t, cron.Every(time.Hour), func(t *testing.T, f *fleet) {
		const missed = 150_000
		hour := func(i int) time.Time { return time.Date(2000, 1, 1, i, 0, 0, 0, time.UTC) }
		f.options = cron.Options{Start: hour(-missed), MaxCatchUp: 2}
		f.startAll()
		done := f.awaitCompleted(2)
		s := f.status()
		want := []cron.Skip{{First: hour(1 - missed), Last: hour(-2), Count: missed - 2}}
		if !done[0].Due.Equal(hour(-1)) || !done[1].Due.Equal(hour(0)) || s.Skipped != missed-2 || !cmp.Equal(s.Skips, want) {
			t.Errorf("got runs %v and %+v, want the last two hours and skips %v", done, s, want)
		}
	})
}

// blockFirstAttempt makes one night due, and returns the node on which its first attempt blocks
// until release is closed. That attempt ignores its context, like a paused process.
func blockFirstAttempt(f *fleet) (runner int, release chan struct{}) {
	started, release := make(chan int, 1), make(chan struct{})
	f.options.Start = night(-2)
	f.work = func(_ context.Context, i int, job cron.Job) error {
		if job.Attempt == 1 {
			started <- i
			<-release
		}
		return nil
	}
	f.startAll()
	return <-started, release
}

// A partitioned runner cannot record its completion once another node has taken over.
func TestRun_LateCompletionIsFenced(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		started, release := make(chan int), []chan struct{}{make(chan struct{}), make(chan struct{})}
		f.options.Start = night(-2)
		f.work = func(_ context.Context, i int, job cron.Job) error {
			started <- i
			<-release[job.Attempt-1]
			return nil
		}
		f.startAll()
		first := <-started
		if s := f.status(); s.Running != f.Node(first).Name() || s.Attempts != 1 || s.Overdue < 21*time.Hour {
			t.Errorf("got %+v, want an overdue run on node %d", s, first)
		}
		f.Isolate(first)
		<-started
		f.Heal()
		f.AwaitSettled()
		close(release[0])
		f.Await("the late attempt", func() bool { _, done, errs := f.log(); return len(done)+len(errs) > 0 })
		close(release[1])
		done := f.awaitCompleted(1)
		_, _, errs := f.log()
		wantError(t, "late attempt", errors.Join(errs...), node.ErrFenced)
		if s := f.status(); s.Completed != 1 || s.LastToken != done[0].Token || done[0].Attempt != 2 {
			t.Errorf("got %+v and %+v, want one completion, by attempt 2", s, done)
		}
	})
}

// Work that finishes during an outage is recorded afterwards, and is not repeated.
func TestRun_RecordsAfterOutage(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		runner, release := blockFirstAttempt(f)
		f.Kill((runner + 1) % 3)
		f.Kill((runner + 2) % 3)
		close(release)
		time.Sleep(20 * time.Second)
		f.Restart((runner + 1) % 3)
		f.awaitStatus("the completion", func(s cron.Status) bool { return s.Completed == 1 })
		f.wantBegun(1)
	})
}

// Shutdown waits for an attempt and records its completion.
func TestRun_ShutdownRecordsCompletion(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		runner, release := blockFirstAttempt(f)
		time.AfterFunc(2*time.Second, func() { close(release) })
		f.Shutdown(runner)
		f.awaitCompleted(1)
		f.wantBegun(1)
	})
}

// An attempt that a shutdown interrupts is not a failure, and another node takes over at once.
func TestRun_InterruptionIsNoFailure(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		started := make(chan int)
		f.options = cron.Options{Start: night(-2), MaxFailures: 1, Backoff: time.Hour}
		f.work = func(ctx context.Context, i int, job cron.Job) error {
			if job.Attempt == 1 {
				started <- i
				<-ctx.Done()
			}
			return ctx.Err()
		}
		f.startAll()
		f.Shutdown(<-started)
		f.awaitCompleted(1)
		if s := f.status(); s.Skipped != 0 || s.LastError != "" {
			t.Errorf("got %+v, want no failure", s)
		}
	})
}

// Moving a nightly run to a later hour does not run the same date again.
func TestRun_ChangedSchedule(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		f.options.Start = night(-1)
		f.jumpTo(night(0).Add(10 * time.Hour))
		stop := f.startAll()
		f.awaitCompleted(1)
		stop()
		f.runs.Wait()
		f.schedule = cron.Daily(3, 30, time.UTC)
		f.startAll()
		time.Sleep(2 * time.Second)
		f.wantBegun(1)
		if s := f.status(); s.Schedule != "30 3 * * * in UTC" || !s.Next.Equal(night(1).Add(time.Hour)) {
			t.Errorf("got %+v, want 03:30 tomorrow", s)
		}
	})
}

// Run warns about a name that is in use on the same node, and about an ambiguous expression.
func TestRun_Warnings(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		wantLog := func(i int, s cron.Schedule, want string) {
			t.Helper()
			var log strings.Builder
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			o := &cron.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}
			err := cron.Run(ctx, f.Node(i), name, s, o, func(context.Context, cron.Job) error { return nil })
			wantError(t, "Run", err, context.DeadlineExceeded)
			if got := log.String(); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("got log %q, want %q", got, want)
			}
		}
		f.start(0)
		wantLog(1, nightly, "")
		wantLog(1, nightly, "")
		wantLog(0, nightly, "already running on this node")
		quartz, err := cron.Parse("0 0 9 ? * 2-6", time.UTC)
		must(t, err)
		wantLog(1, quartz, "Quartz")
	})
}

type stuck struct{}

func (stuck) Next(t time.Time) time.Time { return t }

func TestRun_Invalid(t *testing.T) {
	withFleet(t, nil, func(t *testing.T, f *fleet) {
		ctx, n := t.Context(), f.Node(0)
		fn := func(context.Context, cron.Job) error { return nil }
		with := func(o cron.Options) error { return cron.Run(ctx, n, name, nightly, &o, fn) }
		on := func(s cron.Schedule) error { return cron.Run(ctx, n, name, s, &cron.Options{Start: firstNight}, fn) }
		for field, err := range map[string]error{
			"node":                cron.Run(ctx, nil, name, nightly, nil, fn),
			"name":                cron.Run(ctx, n, "", nightly, nil, fn),
			"fn":                  cron.Run(ctx, n, name, nightly, nil, nil),
			"schedule =":          on(nil),
			"schedule.Next":       on(stuck{}),
			"hour":                on(cron.Daily(24, 0, time.UTC)),
			"minute":              on(cron.Daily(0, 60, time.UTC)),
			"location":            on(cron.Daily(0, 0, nil)),
			"interval":            on(cron.Every(0)),
			"Options.Start":       with(cron.Options{Start: time.Unix(-5, 0)}),
			"Options.MaxCatchUp":  with(cron.Options{MaxCatchUp: -1}),
			"Options.Timeout":     with(cron.Options{Timeout: -1}),
			"Options.MaxFailures": with(cron.Options{MaxFailures: -1}),
			"Options.Backoff":     with(cron.Options{Backoff: -1}),
			"Options.MaxBackoff":  with(cron.Options{Backoff: time.Hour, MaxBackoff: time.Minute}),
		} {
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), field) {
				t.Errorf("got %v, want ErrInvalid naming %s", err, field)
			}
		}
		_, err := cron.Get(ctx, n, name)
		wantError(t, "Get after invalid calls", err, node.ErrNotFound)
	})
}

package cron_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// A node that does not call Run can pause, resume, trigger and delete a schedule.
func TestAdmin(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		ctx, admin := t.Context(), f.Node(2)
		wantError(t, "Pause of an unknown schedule", cron.Pause(ctx, admin, name), node.ErrNotFound)
		f.poll = 2 * time.Second
		stop := f.start(0, 1)
		f.awaitStatus("two callers", func(s cron.Status) bool { return s.Nodes == 2 })

		asked := time.Now()
		must(t, cron.Trigger(ctx, admin, name))
		extra := f.awaitCompleted(1)[0]
		if !extra.Triggered || extra.Due.Sub(asked).Abs() > time.Second || time.Since(asked) > time.Second {
			t.Errorf("got %+v, want a prompt triggered run for %v", extra, asked)
		}

		must(t, cron.Pause(ctx, admin, name))
		wantError(t, "Trigger while paused", cron.Trigger(ctx, admin, name), node.ErrConflict)
		f.jumpTo(night(1))
		time.Sleep(5 * time.Second)
		f.wantBegun(1)
		if s := f.status(); !s.Paused || !s.Next.Equal(night(0)) {
			t.Errorf("got %+v, want paused before the first night", s)
		}
		must(t, cron.Resume(ctx, admin, name))
		if done := f.awaitCompleted(3); done[1].Triggered || !done[1].Prev.Equal(extra.Due) || !done[2].Due.Equal(night(1)) {
			t.Errorf("got %+v, want both nights after the triggered run", done)
		}

		wantError(t, "Delete while in use", cron.Delete(ctx, admin, name), node.ErrHeld)
		stop()
		f.runs.Wait()
		time.Sleep(time.Second) // A cancelled call leaves the job's queue in the background.
		must(t, cron.Delete(ctx, admin, name))
		wantStored(t, admin, 0)
	})
}

// Delete leaves nothing behind, even if the last call of Run ended during an attempt.
func TestDelete_AfterInterruptedAttempt(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		f.options.Start = night(-2)
		f.work = func(ctx context.Context, _ int, _ cron.Job) error {
			<-ctx.Done()
			return ctx.Err()
		}
		stop := f.startAll()
		f.awaitStatus("an attempt", func(s cron.Status) bool { return s.Running != "" })
		stop()
		f.runs.Wait()
		time.Sleep(time.Second) // A cancelled call leaves the job's queue in the background.
		must(t, cron.Delete(t.Context(), f.Node(0), name))
		wantStored(t, f.Node(0), 0)
	})
}

// Trigger ends the backoff of a failed due time, and adds no run.
func TestTrigger_RetriesFailure(t *testing.T) {
	withFleet(t, nightly, func(t *testing.T, f *fleet) {
		f.options = cron.Options{Start: night(-2), Backoff: time.Hour}
		f.work = func(_ context.Context, _ int, job cron.Job) error {
			if job.Attempt == 1 {
				return errors.New("database is down")
			}
			return nil
		}
		f.startAll()
		f.awaitStatus("the failure", func(s cron.Status) bool { return s.LastError == "database is down" })
		must(t, cron.Trigger(t.Context(), f.Node(0), name))
		f.awaitCompleted(1)
		time.Sleep(2 * time.Second)
		f.wantBegun(2)
	})
}

// formatV1 is a record with every field of format version 1. Every later release must read it.
const formatV1 = `{"v":1,"schedule":"30 2 * * * in UTC","start":"1999-12-01T00:00:00Z",
"cursor":"1999-12-30T02:30:00Z","next":"1999-12-31T02:30:00Z","trigger":"1999-12-31T12:00:00Z",
"paused":true,"attempt":{"due":"1999-12-31T02:30:00Z","token":"2","node":"gone","count":3,
"failures":1,"backoff":true},"last":"1999-12-30T02:30:00Z","lastToken":"1","completed":29,
"skipped":1,"skips":[{"first":"1999-12-22T02:30:00Z","last":"1999-12-22T02:30:00Z","count":1,
"failed":true}],"error":"no rates","errorDue":"1999-12-31T02:30:00Z",
"lastScheduled":"1999-12-30T02:30:00Z"}`

// List finds schedules in every shard. Version 1 is read and continued. A newer version is reported
// and left untouched, and does not hide the other schedules.
func TestStoredFormat(t *testing.T) {
	withShards(t, 2, nightly, func(t *testing.T, f *fleet) {
		ctx, n := t.Context(), f.Node(0)
		put := func(name, escaped, value string) {
			_, err := n.Shard(name).Put(ctx, "oarlock/cron/"+escaped+"/state", []byte(value), nil)
			must(t, err)
		}
		put(name, "billing%2Fnightly", formatV1)
		put("newer", "newer", `{"v":2}`)
		other := "c"
		for n.Shard(other).ID() == n.Shard(name).ID() {
			other += "c"
		}
		put(other, other, formatV1)

		all, err := cron.List(ctx, n)
		wantError(t, "List", err, node.ErrBadValue)
		want := cron.Status{
			Name: name, Schedule: "30 2 * * * in UTC", Paused: true, Next: night(-1), Attempts: 3,
			Overdue: time.Since(night(-1)), Last: night(-2), LastToken: 1, Completed: 29,
			LastError: "no rates", LastErrorDue: night(-1), Skipped: 1,
			Skips: []cron.Skip{{First: night(-10), Last: night(-10), Count: 1, Failed: true}},
		}
		second := want
		second.Name = other
		near := cmp.Comparer(func(a, b time.Duration) bool { return (a - b).Abs() < time.Second })
		if diff := cmp.Diff([]cron.Status{want, second}, all, near); diff != "" {
			t.Errorf("List (-want +got):\n%s", diff)
		}

		wantError(t, "Pause", cron.Pause(ctx, n, "newer"), node.ErrBadValue)
		wantError(t, "Run", cron.Run(ctx, n, "newer", nightly, nil, func(context.Context, cron.Job) error {
			t.Error("a schedule of a newer format ran")
			return nil
		}), node.ErrBadValue)

		f.startAll()
		must(t, cron.Resume(ctx, n, name))
		if done := f.awaitCompleted(2); done[0].Attempt != 4 || !done[0].Prev.Equal(night(-2)) || !done[1].Triggered {
			t.Errorf("got %+v, want attempt 4 and then the triggered run", done)
		}
	})
}

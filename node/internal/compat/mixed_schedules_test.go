//go:build integration

package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// A dailyRun is a job and a loop whose time of day a release edits.
type dailyRun struct {
	name             string
	original, edited time.Time // today
}

// Daily jobs and loops go through an upgrade, an edit of their schedules, the rollback of that edit, and a rollback to
// the previous release. Each runs once on each date.
//
// A test cannot wait for days. It therefore has a schedule for each phase in which today's run can be due, and moves
// each of those both ways. The result must be the same if a slow machine shifts the phases.
func TestMixed_EditedSchedules(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const phaseTime = 12 * time.Second
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	phases := []struct {
		binary   string
		isEdited bool
	}{{release, false}, {tree, false}, {tree, true}, {tree, false}, {release, false}}
	config := rig.Config{"Shards": 2}
	c := rig.New(t, 3, release, config)

	offset := 12 - time.Now().UTC().Hour() // In this zone, midnight is far away.
	began := time.Now().Truncate(time.Second).In(time.FixedZone("", offset*3600))
	endOf := func(phase int) time.Time { return began.Add(time.Duration(phase+1) * phaseTime) }
	dueIn := func(phase int) time.Time { return endOf(phase).Add(-2 * time.Second) }
	var runs []dailyRun
	for _, move := range [][2]int{{0, 2}, {1, 2}, {1, 4}, {2, 1}, {2, 3}, {3, 0}, {3, 2}, {3, 4}, {4, 2}, {4, 3}} {
		runs = append(runs, dailyRun{fmt.Sprintf("from-%d-to-%d", move[0], move[1]), dueIn(move[0]), dueIn(move[1])})
	}

	for k, phase := range phases {
		for i := range c.Len() {
			if k > 0 {
				c.Stop(i)
				c.Start(i, phase.binary, config)
				c.AwaitReady()
			}
			for _, run := range runs {
				due := run.original
				if phase.isEdited {
					due = run.edited
				}
				yesterday := began.AddDate(0, 0, -1) // The job and the loop begin by making up a run.
				c.Must(i, protocol.Request{Op: "bill", Key: run.name, Value: due.Format("5 4 15 * * *"), Count: offset, Start: yesterday})
			}
		}
		c.Await("the end of the phase", func() bool { return time.Now().After(endOf(k)) })
	}

	want := []string{began.AddDate(0, 0, -1).Format(time.DateOnly), began.Format(time.DateOnly)}
	for _, run := range runs {
		tomorrow := run.original.AddDate(0, 0, 1)
		for _, name := range []string{run.name, loops.ScheduleName(run.name)} {
			await(t, c, 0, "schedule", name, func(s cron.Status) bool { return s.Next.Equal(tomorrow) })
		}
		for _, customer := range []string{"job", "a", "b"} {
			got := strings.Fields(c.Do(0, protocol.Request{Op: "get", Key: run.name + "/" + customer}).Value)
			t.Logf("%s/%s: %v", run.name, customer, got)
			if !slices.EqualFunc(got, want, strings.HasPrefix) {
				t.Errorf("%s/%s: got the due times %v, want one on each of %v", run.name, customer, got, want)
			}
		}
	}
}

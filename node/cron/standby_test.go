//go:build integration

package cron_test

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// Under a lasting fault of the shard's owner, the other nodes take all runs without a gap. A backlog
// makes the callers take turns; otherwise the new owner would win every run anyway.
func TestRun_SickNode(t *testing.T) {
	// Each fault is applied again and again, with a second in between.
	for title, fault := range map[string]func(f *fleet, sick int){
		"Dead": func(f *fleet, sick int) {
			if f.Node(sick) != nil {
				f.Kill(sick)
			}
		},
		"SlowLinks": func(f *fleet, sick int) {
			f.Delay(sick, (sick+1)%3, 400*time.Millisecond, 0)
			f.Delay(sick, (sick+2)%3, 400*time.Millisecond, 0)
		},
		"LossyLinks": func(f *fleet, sick int) {
			f.Loss(sick, (sick+1)%3, 0.4)
			f.Loss(sick, (sick+2)%3, 0.4)
		},
		"Pauses": func(f *fleet, sick int) {
			f.Pause(sick)
			time.Sleep(3 * time.Second)
			f.Resume(sick)
			time.Sleep(4 * time.Second)
		},
		"CrashLoop": func(f *fleet, sick int) {
			f.Kill(sick)
			time.Sleep(10 * time.Second)
			f.Restart(sick)
			f.start(sick)
			time.Sleep(4 * time.Second)
		},
		"FullDisk": func(f *fleet, sick int) { f.Disk(sick).Low(true) },
	} {
		t.Run(title, func(t *testing.T) {
			if os.Getenv("OARLOCK_NIGHTLY") == "" && title != "Pauses" && title != "CrashLoop" {
				t.Skip("make nightly-deep-public runs this fault")
			}
			const interval = 2 * time.Second
			withFleet(t, cron.Every(interval), func(t *testing.T, f *fleet) {
				sick, from := f.AwaitOwner(1), time.Now().Add(time.Minute)
				var last atomic.Int64 // start of the latest run
				time.AfterFunc(time.Minute, func() { f.jumpTo(f.now().Add(20 * interval)) })
				f.work = func(_ context.Context, i int, job cron.Job) error {
					gap := time.Since(time.Unix(0, last.Swap(time.Now().UnixNano())))
					if job.Due.After(from) && (i == sick || gap > interval+time.Second) {
						t.Errorf("%v started on node %d after a gap of %v, and node %d is sick", job.Due, i, gap, sick)
					}
					time.Sleep(interval / 4)
					return nil
				}
				f.startAll()
				for ; time.Since(from) < 25*time.Second; time.Sleep(time.Second) {
					fault(f, sick)
				}
				if s, err := cron.Get(t.Context(), f.Node((sick+1)%3), name); err != nil || f.now().Sub(s.Next) > interval {
					t.Errorf("got %+v, %v, want no backlog", s, err)
				}
			})
		})
	}
}

// An unfit node runs a schedule while no fit node calls Run, or while the fit callers start nothing.
func TestRun_UnfitNodeIsLastResort(t *testing.T) {
	withFleet(t, cron.Every(time.Second), func(t *testing.T, f *fleet) {
		owner := f.AwaitOwner(1)
		sick := (owner + 1) % 3
		var runs [3]atomic.Int32
		f.work = func(_ context.Context, i int, _ cron.Job) error {
			runs[i].Add(1)
			return nil
		}
		wantRunner := func(situation string, i int, after time.Duration) {
			t.Helper()
			time.Sleep(after)
			runs[i].Store(0)
			time.Sleep(8 * time.Second)
			if got := runs[i].Load(); got != 8 {
				t.Errorf("%s: got %d runs on node %d, want 8", situation, got, i)
			}
		}
		f.Disk(sick).Low(true)
		f.Await("the verdict", func() bool { return f.Node(sick).Unfit() != "" })
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1500 * time.Millisecond))) // between runs
		f.start(sick)
		wantRunner("sole caller", sick, 2*time.Second)

		stop := f.start(owner)
		wantRunner("fit caller", owner, 5*time.Second)
		runs[sick].Store(0)
		f.jumpTo(f.now().Add(10 * time.Second))
		time.Sleep(2 * time.Second)
		if runs[sick].Load() > 0 {
			t.Errorf("the unfit node took %d runs of a backlog, want none", runs[sick].Load())
		}
		stop()
		wantRunner("fit caller has stopped", sick, 2*time.Second)

		// A caller of release 0.2.0 that confirms the time but has another schedule.
		reading := []byte(`{"v":1,"name":"old","time":"2001-01-01T00:00:00Z"}`)
		key := "oarlock/cron/billing%2Fnightly/clock/" + f.Node(owner).ID()
		_, err := f.Node(owner).Shard(name).Put(t.Context(), key, reading, &node.PutOptions{Ephemeral: true})
		must(t, err)
		wantRunner("idle fit caller", sick, 18*time.Second)
	})
}

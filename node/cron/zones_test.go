package cron_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node/cron"
)

// startLocal calls Run on node i as on a machine whose time.Local has the given offset.
func (f *fleet) startLocal(i int, expr string, offset time.Duration) context.CancelFunc {
	var err error
	f.schedule, err = cron.Parse(expr, time.FixedZone("Local", int(offset.Seconds())))
	must(f.t, err)
	stop := f.start(i)
	time.Sleep(2 * time.Second)
	return stop
}

// passUntil moves the clocks to an hour of a day in January, in UTC, and gives each hour time for its runs.
func (f *fleet) passUntil(day, hour int) {
	for end := time.Date(2000, 1, day, hour, 0, 0, 0, time.UTC); f.now().Before(end); time.Sleep(500 * time.Millisecond) {
		f.jumpTo(f.now().Truncate(time.Hour).Add(time.Hour))
	}
}

// wantDue compares the due times of all attempts, as their functions saw them.
func (f *fleet) wantDue(want ...string) {
	f.t.Helper()
	var got []string
	begun, _, _ := f.log()
	for _, job := range begun {
		got = append(got, job.Due.Format("Jan 2 15:04 -07"))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Errorf("due times (-want +got):\n%s", diff)
	}
}

func (f *fleet) health(i int) string {
	health, err := f.Node(i).Health(f.t.Context())
	must(f.t, err)
	return fmt.Sprintf("%+v", health)
}

// While time.Local differs, the schedule follows one zone, and Health names the nodes of each zone.
func TestRun_LocalZonesDiffer(t *testing.T) {
	const expr = "0 9,17 * * *"
	withFleet(t, nil, func(t *testing.T, f *fleet) {
		f.options.Start, f.poll = f.now(), 100*time.Millisecond
		f.startLocal(0, expr, 0)
		stop := f.startLocal(1, expr, 3*time.Hour)
		f.startLocal(2, expr, 0)
		f.passUntil(2, 23)
		f.wantDue("Jan 1 09:00 +00", "Jan 1 17:00 +00", "Jan 2 09:00 +00", "Jan 2 17:00 +00")
		want := fmt.Sprintf("UTC+00:00 on %s, %s; UTC+03:00 on %s", f.Node(0).Name(), f.Node(2).Name(), f.Node(1).Name())
		for i := range 3 {
			if got := f.health(i); !strings.Contains(got, want) {
				t.Errorf("node %d: got %s, want %q", i, got, want)
			}
		}
		stop()
		time.Sleep(2 * time.Second)
		for i := range 3 {
			if got := f.health(i); strings.Contains(got, "time.Local") {
				t.Errorf("node %d: got %s after the other zone has left", i, got)
			}
		}
	})
}

// Each date runs once when the last caller of the schedule's zone stops, whatever the hour and the direction.
func TestRun_LocalZoneLeaves(t *testing.T) {
	for _, zones := range [][2]int{{9, -8}, {-8, 9}} {
		for _, hour := range []int{3, 12, 20} {
			t.Run(fmt.Sprint("Zones=", zones, "Hour=", hour), func(t *testing.T) {
				withFleet(t, nil, func(t *testing.T, f *fleet) {
					f.options.Start, f.poll = f.now().Add(12*time.Hour), 100*time.Millisecond
					stop := f.startLocal(0, "0 2 * * *", time.Duration(zones[0])*time.Hour)
					f.startLocal(1, "0 2 * * *", time.Duration(zones[1])*time.Hour)
					f.startLocal(2, "0 2 * * *", time.Duration(zones[1])*time.Hour)
					f.passUntil(2, hour)
					stop()
					f.passUntil(4, 12)
					var got []int
					for _, job := range f.awaitCompleted(1) {
						got = append(got, job.Due.Day())
					}
					if diff := cmp.Diff([]int{2, 3, 4}, got); diff != "" {
						t.Errorf("dates (-want +got):\n%s", diff)
					}
				})
			})
		}
	}
}

// A retry in another zone sees the date of the first attempt, although that instant has another date there.
func TestRun_RetryKeepsItsDate(t *testing.T) {
	withFleet(t, nil, func(t *testing.T, f *fleet) {
		f.options.Start, f.poll = f.now().Add(12*time.Hour), 100*time.Millisecond
		f.work = func(ctx context.Context, i int, _ cron.Job) error {
			if i == 0 {
				<-ctx.Done()
				return errors.New("interrupted")
			}
			return nil
		}
		stop := f.startLocal(0, "0 2 * * *", 9*time.Hour)
		f.startLocal(1, "0 2 * * *", 0)
		f.startLocal(2, "0 2 * * *", 0)
		f.passUntil(1, 20)
		stop()
		f.passUntil(3, 3)
		f.wantDue("Jan 2 02:00 +09", "Jan 2 02:00 +09", "Jan 3 02:00 +00")
	})
}

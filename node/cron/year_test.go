//go:build integration

package cron_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
)

// Every date of a year in Berlin is billed once and never early, through kills, partitions, pauses,
// a two-day outage, both daylight saving changes and one clock that is a day ahead.
//
// The nodes use their default timeouts. To skip the idle hours, the test sets all wall clocks
// forward to each night. That hides nothing, because leases and elections ignore the wall clock.
func TestRun_YearOfNights(t *testing.T) {
	berlin := zone(t, "Europe/Berlin")
	faultEvery, seed := 20, uint64(1)
	if os.Getenv("OARLOCK_NIGHTLY") != "" {
		faultEvery, seed = 4, rand.Uint64()
	}
	t.Logf("seed %d", seed)
	withFleet(t, cron.Daily(2, 30, berlin), func(t *testing.T, f *fleet) {
		const nights, outage = 365, 151
		date := func(i int) time.Time { return time.Date(2027, 1, 1+i, 4, 0, 0, 0, berlin) }
		rng, ledger, running := rand.New(rand.NewPCG(seed, 0)), f.Resource(), make(chan int)
		f.poll = 250 * time.Millisecond
		f.jumpTo(date(-1))
		f.skew[0].Store(int64(day))
		f.work = func(_ context.Context, i int, job cron.Job) error {
			if job.Due.After(f.now()) {
				t.Errorf("%v started at %v", job.Due, f.now())
			}
			select {
			case running <- i: // a fault is coming; carry on like a process that has not noticed
				time.Sleep(time.Duration(job.Due.YearDay()%3) * 6 * time.Second)
			default:
			}
			return ledger.Write(job.Token, job.Due.Format(time.DateOnly))
		}
		f.startAll()

		for i := 0; i < nights; i++ {
			if i == outage {
				for k := range 3 {
					f.Kill(k)
				}
				i += 2
				f.jumpTo(date(i))
				for k := range 3 {
					f.Restart(k)
					f.start(k)
				}
			} else {
				f.jumpTo(date(i))
				if i%faultEvery == 0 {
					select {
					case runner := <-running:
						strike(f, runner, i/faultEvery, rng)
					case <-time.After(time.Minute):
						t.Fatalf("night %d did not start: %+v", i, f.status())
					}
				}
			}
			f.awaitStatus("tonight's run", func(s cron.Status) bool { return s.Completed > int64(i) })
		}

		begun, _, errs := f.log()
		var dates []cron.Job // the last attempt of each date
		for i, job := range begun {
			if i+1 == len(begun) || !begun[i+1].Due.Equal(job.Due) {
				dates = append(dates, job)
			}
		}
		if s := f.status(); len(dates) != nights || s.Completed != nights || s.Skipped != 0 {
			t.Fatalf("got %d due times and %+v, want %d completions", len(dates), s, nights)
		}
		for i, job := range dates {
			want := date(i).Format(time.DateOnly)
			if job.Due.Format(time.DateOnly) != want || i > 0 && !job.Prev.Equal(dates[i-1].Due) {
				t.Errorf("run %d: got %+v, want date %s", i, job, want)
			}
		}
		if len(begun) == nights || errors.Join(errs...) == nil {
			t.Error("the faults interrupted no attempt")
		}
		time.Sleep(time.Second)
		wantStored(t, f.Node(0), 1+3)
		_, refused := ledger.Counts()
		t.Logf("%d attempts, %d late writes refused", len(begun), refused)
	})
}

// strike injects a fault during a run, or just as its completion is recorded, and repairs it after
// the sessions have had time to expire.
func strike(f *fleet, runner, kind int, rng *rand.Rand) {
	time.Sleep(time.Duration(rng.IntN(4000)) * time.Microsecond)
	down := -1
	switch kind % 5 {
	case 0:
		down = runner
	case 1:
		f.Isolate(runner)
	case 2:
		down = f.AwaitOwner(1)
	case 3:
		f.Partition([]int{0}, []int{1}, []int{2})
	case 4:
		f.Pause(runner)
	}
	if down >= 0 {
		f.Kill(down)
	}
	time.Sleep(9 * time.Second)
	f.Heal()
	if kind%5 == 4 {
		f.Resume(runner)
	}
	if down >= 0 {
		f.Restart(down)
		f.start(down)
	}
	f.awaitStatus("three callers", func(s cron.Status) bool { return s.Nodes == 3 })
}

//go:build integration

package sweep_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// once has one round, at the first night. Its limit is a day later.
func once() sweep.Loop { return sweep.Loop{Schedule: cron.Daily(0, 1, time.UTC)} }

// Finished waits for the end of an outage, also if some keys need no provider. No key is repeated meanwhile.
func TestFinished_WaitsForOutage(t *testing.T) {
	for title, down := range map[string]selector{
		"AllKeys":  allWork,
		"MostKeys": workFor(func(key string) bool { return !isEveryTenth(key) }),
		"FewKeys":  workFor(isCustomer(7)),
	} {
		s := small(once(), 100)
		s.fault = failing(down)
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				sleepUntil(night + 45*time.Second)
				f.wantFinished()
				f.wantWarning("the round of 2000-01-01T00:01:00Z")
				f.setFault(nil)
				f.awaitServed(time.Minute, nil)
				time.Sleep(5 * time.Second)
				f.wantNights(f.keys, 1)
				if got := f.wantFinished(1)[0]; got.Done != 100 || got.Failing != 0 {
					t.Errorf("got %+v, want all keys done", got)
				}
			})
		})
	}
}

// An operator pauses a monthly loop during an outage, for two days. The round still waits for its keys afterwards.
func TestFinished_WaitsAfterPause(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		mails := &account{t: t}
		repaired := inJanuary(3, 9, 1)
		l := mails.loop("0 2 1 * *")
		l.Do = func(context.Context, sweep.Part, string) error {
			if time.Now().Before(repaired) {
				return errRefused
			}
			return nil
		}
		l.Finished = func(_ context.Context, s sweep.Status) error {
			if s.Done != 1 || s.Failing != 0 {
				t.Errorf("got %+v, want no call before the key has recovered", s)
			}
			mails.bill(s.Round)
			return nil
		}
		deployAt(t, c, inJanuary(1, 1, 0), l.Run)
		deployAt(t, c, inJanuary(1, 2, 0), l.Run)
		time.Sleep(30 * time.Second)
		harness.WantErr(t, "Pause", sweep.Pause(t.Context(), c.Node(0), l.Name), nil)
		deployAt(t, c, repaired.Add(-20*time.Second), l.Run)
		harness.WantErr(t, "Resume", sweep.Resume(t.Context(), c.Node(0), l.Name), nil)
		time.Sleep(40 * time.Second)
		mails.want("Jan 1 02:00")
	})
}

// Bad keys at the end of the list are reported, and are no outage.
func TestSchedule_BadKeysAtEnd(t *testing.T) {
	s := small(once(), 1200)
	s.fault = failing(workFor(func(key string) bool { return key >= customer(1140) }))
	withFleet(t, s, func(t *testing.T, f *fleet) {
		sleepUntil(night + 45*time.Second)
		f.forgetCalls()
		time.Sleep(45 * time.Second)
		f.wantHealth(node.VerdictHealthy, `keeps failing for key "c01140" and 59 more`)
		if got := f.tally(nil); got.listings > 0 || got.most > 0 {
			t.Errorf("got %+v, want only retries", got)
		}
	})
}

// Health names a function that hangs, and a skip lets the later rounds run, even if the function ignores its context.
func TestSchedule_SkipEndsHang(t *testing.T) {
	for _, title := range []string{"Finished", "FinishedWithoutContext", "Wait", "WaitWithoutContext"} {
		t.Run(title, func(t *testing.T) {
			s := small(nightly(), 4)
			s.Concurrency = 2
			var release chan struct{}
			hang := func(ctx context.Context) error {
				if nightOf(sweep.RoundOf(ctx)) > 1 {
					return nil
				}
				if strings.HasSuffix(title, "WithoutContext") {
					<-release
				}
				<-ctx.Done()
				return ctx.Err()
			}
			want := "Finished has not returned"
			if strings.HasPrefix(title, "Wait") {
				s.Wait = hang
				want = "a listing or Wait holds it up"
			} else {
				s.Finished = func(ctx context.Context, _ sweep.Status) error { return hang(ctx) }
			}
			withFleet(t, s, func(t *testing.T, f *fleet) {
				release = make(chan struct{})
				sleepUntil(3*night + 5*time.Second)
				f.wantWarning(want)
				f.must(loops.Skip(t.Context(), f.Node(0), f.Name, dueOf(2)))
				time.Sleep(3 * time.Second)
				close(release)
				time.Sleep(10 * time.Second)
				rounds, err := sweep.History(t.Context(), f.Node(0), f.Name)
				if err != nil || len(rounds) < 2 || !rounds[len(rounds)-2].Skipped {
					t.Errorf("got %+v, %v, want a skip before the third night", rounds, err)
				}
				if s.Wait != nil {
					f.wantNights(f.keys, 3)
				} else {
					f.wantNights(f.keys, 1, 3)
				}
				f.wantHealth(node.VerdictHealthy, "")
			})
		})
	}
}

// A Finished that has no use for its context completes during a graceful stop. One that watches its context runs again.
func TestFinished_GracefulStop(t *testing.T) {
	for title, want := range map[string]int32{"IgnoresContext": 1, "WatchesContext": 2} {
		t.Run(title, func(t *testing.T) {
			var mails atomic.Int32
			s := small(nightly(), 2)
			s.Finished = func(ctx context.Context, _ sweep.Status) error {
				mails.Add(1)
				if title == "WatchesContext" {
					_ = ctx.Err()
				}
				time.Sleep(3 * time.Second)
				return nil
			}
			withFleet(t, s, func(t *testing.T, f *fleet) {
				sleepUntil(night + time.Second)
				f.restart(0, nil, 20*time.Second)
				time.Sleep(5 * time.Second)
				if got := mails.Load(); got != want {
					t.Errorf("got %d mails, want %d", got, want)
				}
			})
		})
	}
}

// After a release with Every has passed over some nights, those nights run before Finished reports them.
func TestSchedule_AfterRollbackToEvery(t *testing.T) {
	withFleet(t, small(nightly(), 10), func(t *testing.T, f *fleet) {
		sleepUntil(night + 10*time.Second)
		f.redeclare(func() {
			sleepUntil(3*night + 10*time.Second)
			f.Loop = sweep.Loop{Name: f.Name, Every: night}
		})
		time.Sleep(5 * time.Second)
		f.redeclare(func() { f.Loop = sweep.Loop{Name: f.Name, Schedule: cron.Every(night)} })
		time.Sleep(10 * time.Second)
		f.wantNights(f.keys, 1, 3, 2, 3)
		for _, got := range f.wantFinished(1, 2, 3) {
			if got.Done != 10 {
				t.Errorf("got %+v, want 10 keys", got)
			}
		}
	})
}

// Health names a loop that no process runs while a round is due, unless the loop is paused.
func TestSchedule_Unattended(t *testing.T) {
	s := small(once(), 100)
	s.Concurrency = 1
	s.work = 500 * time.Millisecond
	withFleet(t, s, func(t *testing.T, f *fleet) {
		sleepUntil(night + 5*time.Second)
		f.Shutdown(0)
		f.stopAll()
		f.Restart(0)
		sleepUntil(2*night + time.Second)
		f.wantHealth(node.VerdictHealthy, `no process runs loop "billing"`)
		f.wantLate(true, "while nobody runs the loop")
		f.command(sweep.Pause, nil)
		if got := harness.Warnings(t, f.Node(0)); got != "" {
			t.Errorf("got the warnings %q during a pause, want none", got)
		}
	})
}

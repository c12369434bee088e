//go:build integration

package sweep_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/sweep"
)

// The load of an outage does not grow with a node's partitions, and all of them notice the outage's end.
func TestLoop_LoadOfOutage(t *testing.T) {
	for title, test := range map[string]setting{
		"DoFails":           {fault: failing(allWork)},
		"PageFails":         {fault: failing(everything), paged: true},
		"DoFailsBesidePage": {fault: failing(allWork), paged: true},
	} {
		test.Loop = sweep.Loop{Every: day}
		test.nodes = 1
		test.shards = 2
		test.partitions = 256
		test.customers = 1500
		t.Run(title, func(t *testing.T) {
			withFleet(t, test, func(t *testing.T, f *fleet) {
				time.Sleep(20 * time.Second)
				f.forgetCalls()
				time.Sleep(time.Minute)
				if got := f.tally(nil); got.calls > 1000 || got.listings > 250 {
					t.Errorf("got %+v in a minute, want the calls of one pace, and the listings of two probes a second", got)
				}
				f.wantHealth(node.VerdictDegraded, `all keys of loop "billing" keep failing`)
				f.setFault(nil)
				f.awaitServed(20*time.Second, nil)
			})
		})
	}
}

// The calls that ignore their contexts are bounded, Health says so, and the round goes on once they return.
func TestLoop_StuckCallsAreBounded(t *testing.T) {
	for title, selected := range map[string]selector{"Do": allWork, "Page": everything} {
		s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 2, partitions: 128, customers: 1000, paged: true, manual: true}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				release := make(chan struct{})
				stuck := 0
				f.setFault(func(_ context.Context, i int, key string) error {
					if selected(i, key) {
						f.locked(func() { stuck++ })
						<-release
					}
					return nil
				})
				f.startAll()
				time.Sleep(2 * time.Minute)
				f.locked(func() {
					if stuck > 116 {
						t.Errorf("got %d calls at once, want at most 100 more than Concurrency", stuck)
					}
				})
				f.wantHealth(node.VerdictDegraded, "at least 100 calls ignore the end of their contexts")
				close(release)
				time.Sleep(30 * time.Second)
				f.awaitServed(2*time.Second, nil)
				f.wantHealth(node.VerdictHealthy, "")
			})
		})
	}
}

// Beside keys that always hang, the good keys get each round, even after all of them have failed for a while.
func TestLoop_GoodKeysBesideHangingKeys(t *testing.T) {
	many := setting{Loop: sweep.Loop{Every: 30 * time.Second, Timeout: 5 * time.Second}, shards: 4, customers: 2000}
	for title, test := range map[string]struct {
		setting
		badSuffix string // the keys up to this suffix hang
		blip      func(selector) fault
		lasts     time.Duration
	}{
		"OneCaller":   {setting{Loop: sweep.Loop{Every: 20 * time.Second, Timeout: 5 * time.Second, Concurrency: 1}, shards: 1, customers: 400}, "00", failing, 0},
		"AfterErrors": {many, "04", failing, time.Second},
		"AfterHangs":  {many, "04", hanging, 8 * time.Second},
	} {
		isBad := func(key string) bool { return key[4:] <= test.badSuffix }
		test.nodes = 1
		test.fault = hanging(workFor(isBad))
		t.Run(title, func(t *testing.T) {
			withFleet(t, test.setting, func(t *testing.T, f *fleet) {
				sleepUntil(3 * time.Minute)
				f.setFault(func(ctx context.Context, i int, key string) error {
					return cmp.Or(test.fault(ctx, i, key), test.blip(allWork)(ctx, i, key))
				})
				time.Sleep(test.lasts)
				f.setFault(test.fault)
				sleepUntil(4*time.Minute - time.Millisecond)
				f.forgetCalls()
				time.Sleep(2 * time.Minute)
				if got, want := f.tally(isBad), int(2*time.Minute/f.Every); got.least != want {
					t.Errorf("got %+v, want %d calls for each good key", got, want)
				}
			})
		})
	}
}

// Long keys and errors make no long lines in the log.
func TestLoop_LogIsCut(t *testing.T) {
	var log harness.Log
	long := strings.Repeat("é", 50_000)
	s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 1, manual: true}
	s.config = func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }
	withFleet(t, s, func(t *testing.T, f *fleet) {
		f.keys = []string{long}
		for _, next := range []fault{
			func(context.Context, int, string) error { return errors.New(long) },
			func(_ context.Context, _ int, key string) error {
				if key != "" {
					panic(long)
				}
				return nil
			},
		} {
			f.redeclare(func() {
				f.Name += "-next"
				f.setFault(next)
			})
			time.Sleep(time.Second)
		}
		log.Want(t, "cannot list its keys")
		log.Want(t, "load_test.go") // the top of the stack
		for line := range strings.Lines(log.String()) {
			if len(line) > 2000 {
				t.Fatalf("got a line of %d bytes: %.200s", len(line), line)
			}
		}
	})
}

// A good key that was reported during an outage does not wait behind keys that always hang.
func TestLoop_ReportedKeyBesideHangingKeys(t *testing.T) {
	isBad := func(key string) bool { return key[5]%2 == 1 }
	s := setting{Loop: sweep.Loop{Every: 10 * time.Second, Concurrency: 2, Timeout: 2 * time.Second}, nodes: 1, shards: 1, customers: 200, fault: hanging(workFor(isBad))}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		time.Sleep(12 * time.Minute) // All hanging keys have long been reported by then.
		f.setFault(hanging(workFor(func(key string) bool { return isBad(key) || key == customer(10) })))
		time.Sleep(45 * time.Second)
		f.setFault(hanging(workFor(isBad)))
		f.forgetCalls()
		time.Sleep(2 * time.Minute)
		if got := f.tally(isBad); got.least < 9 {
			t.Errorf("got %+v, want about 12 rounds for each good key", got)
		}
	})
}

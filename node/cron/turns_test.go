//go:build integration

package cron_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
)

// A due time completes as soon as each caller has had a turn, even if the nodes that fail are the nearest
// to the shard's owner.
func TestRun_FailingNodeYields(t *testing.T) {
	// The index of fails is the distance from the owner. Each value is the last attempt that fails there.
	const always = 1000
	for title, tc := range map[string]struct {
		fails        [3]int
		wantAttempts int
	}{
		"Owner":           {[3]int{always, 0, 0}, 2},
		"TwoNearest":      {[3]int{always, always, 0}, 3},
		"OthersFailFirst": {[3]int{always, 3, 3}, 5},
	} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, cron.Every(20*time.Second), func(t *testing.T, f *fleet) {
				owner := f.AwaitOwner(1)
				f.Delay(owner, (owner+1)%3, 5*time.Millisecond, 0)
				f.Delay(owner, (owner+2)%3, 30*time.Millisecond, 0)
				f.options.MaxBackoff = time.Second
				f.work = func(_ context.Context, i int, job cron.Job) error {
					if job.Attempt <= tc.fails[(i-owner+3)%3] {
						return errors.New("no database")
					}
					return nil
				}
				f.startAll()
				time.Sleep(95 * time.Second)
				begun, completed, _ := f.log()
				tooLate := func(job cron.Job) bool { return job.Attempt > tc.wantAttempts }
				if len(completed) < 4 || slices.ContainsFunc(begun, tooLate) {
					t.Errorf("got %d completions in %d attempts, want at least 4 with up to %d attempts each", len(completed), len(begun), tc.wantAttempts)
				}
			})
		})
	}
}

//go:build integration

package locks_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Time that a completion, and the owner's record of elapsed time, spend waiting for the log does
// not count toward the job's age. Otherwise the next owner would forget the job early.
func TestJobOptions_Keep_SlowLog(t *testing.T) {
	const keep, slow = 6 * time.Second, 42 * time.Second
	patient := func(_ int, c *node.Config) { c.RequestTimeout = time.Minute }
	harness.RunGated(t, patient, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		s := h.Node(owner).ShardAt(1)
		harness.MustRun(t, s, "first", &node.JobOptions{Keep: time.Hour}) // from now on the owner measures, every 30 s
		time.Sleep(28 * time.Second)
		completed := harness.NewBreakpoint()
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if harness.RecordsJob(e) {
				completed.Block(e)
			}
			return next()
		})
		time.AfterFunc(slow, completed.Release)
		harness.MustRun(t, s, "second", &node.JobOptions{Keep: keep})
		time.Sleep(time.Second)
		h.Kill(owner)
		s = h.Node(h.AwaitOwner(1)).ShardAt(1)
		time.Sleep(2 * time.Second)
		if _, ok := harness.JobsOf(t, s, "second")["second"]; !ok {
			t.Errorf("a record that is wanted for %v was forgotten within 2 s of the next owner", keep)
		}
	})
}

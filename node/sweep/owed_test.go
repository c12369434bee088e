//go:build integration

package sweep_test

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

// The tests of a stalled part serve no further key for a round that an operator has skipped.
func TestSchedule_SkipInOutage(t *testing.T) {
	s := setting{Loop: nightly(), nodes: 1, shards: 1, customers: 400, fault: failing(allWork)}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		sleepUntil(night + 5*time.Second)
		f.command(skipThroughNow, nil)
		time.Sleep(time.Second)
		f.setFault(failing(workFor(func(key string) bool { return key < customer(60) })))
		sleepUntil(2*night - time.Second)
		f.wantNights(f.keys)
	})
}

// A holder may see a control record that is older than its position, after a recovery or through an outdated copy.
// A failing key must not skip the rounds that this record lacks.
func TestSchedule_ControlIsBehindPosition(t *testing.T) {
	s := small(nightly(), 10)
	s.fault = failing(workFor(isCustomer(9)))
	withFleet(t, s, func(t *testing.T, f *fleet) {
		update := func(change func(*looppb.Control)) {
			_, err := loops.UpdateControl(t.Context(), f.Node(0), f.Name, func(c *looppb.Control) error {
				change(c)
				return nil
			})
			harness.WantErr(t, "UpdateControl", err, nil)
		}
		sleepUntil(3*night + 10*time.Second)
		var open []int64
		f.redeclare(func() {
			f.setFault(nil)
			update(func(c *looppb.Control) {
				open = slices.Clone(c.Open)
				c.Open = c.Open[:1]
			})
		})
		time.Sleep(10 * time.Second)
		update(func(c *looppb.Control) { c.Open = open })
		time.Sleep(5 * time.Second)
		f.wantNights(f.keys, 1, 2, 3)
	})
}

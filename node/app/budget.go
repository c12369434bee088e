package app

import (
	"cmp"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

const (
	// maxDefaultTotal stays below the 30 s after which Kubernetes kills a pod by default.
	maxDefaultTotal = 28 * time.Second
	// stepTime is enough for a step that finds nothing to wait for.
	stepTime = time.Second
	// moveTime is what small replicas need to move.
	moveTime = 3 * time.Second
)

// A budget divides the time of a shutdown. The service's steps share all of it but the node's reserve.
type budget struct {
	total time.Duration // --shutdown-timeout
	delay time.Duration // --shutdown-delay
	drain time.Duration // Config.DrainTimeout
	moves bool          // the node's replicas must move before it stops

	delayChosen bool // the user has set the delay, so it applies without an HTTP server too
}

// chosen says which times of a budget the user has set. The other times are defaults, and adapt.
type chosen struct{ total, delay, drain bool }

// newBudget returns false if the chosen delay does not fit.
func newBudget(c node.Config, total, delay time.Duration, set chosen) (_ budget, ok bool) {
	b := budget{
		total: total,
		delay: delay,
		drain: cmp.Or(c.DrainTimeout, base.DefaultDrainTimeout),
		moves: c.Ephemeral && !c.NoReplicas,

		delayChosen: set.delay,
	}
	switch {
	case set.total:
	case set.drain:
		b.total = max(b.total, b.needed(), 2*b.delay)
	default:
		b.total = max(b.total, min(b.needed(), maxDefaultTotal))
	}
	if set.delay && (b.delay < 0 || b.delay > b.total/2) {
		return b, false
	}
	b.delay = min(b.delay, b.total/2)
	return b, true
}

// budget returns the budget that the flags and the node's configuration select.
func (f *flags) budget(c node.Config) (budget, error) {
	set := chosen{total: f.Given("shutdown-timeout"), delay: f.Given("shutdown-delay"), drain: f.Given("drain-timeout")}
	b, ok := newBudget(c, f.ShutdownTimeout, f.delay, set)
	if !ok {
		return b, fmt.Errorf("--shutdown-delay %v: give 0s to half of --shutdown-timeout, which is %v", b.delay, b.total)
	}
	return b, nil
}

// budget returns the budget that the options and the node's configuration select.
func (o *ServiceOptions) budget(c node.Config) (budget, error) {
	if o.ShutdownTimeout < 0 {
		return budget{}, fmt.Errorf("%w: ShutdownTimeout = %v: give 0 or more", node.ErrInvalid, o.ShutdownTimeout)
	}
	total := cmp.Or(o.ShutdownTimeout, service.DefaultShutdownTimeout)
	delay := max(cmp.Or(o.ShutdownDelay, defaultDelay), 0)
	set := chosen{total: o.ShutdownTimeout != 0, delay: o.ShutdownDelay != 0, drain: c.DrainTimeout != 0}
	b, ok := newBudget(c, total, delay, set)
	if !ok {
		return b, fmt.Errorf("%w: ShutdownDelay = %v: give at most half of ShutdownTimeout, which is %v", node.ErrInvalid, b.delay, b.total)
	}
	return b, nil
}

// needed returns the total with which requests get the drain time, and tasks then half as much again. The
// delay counts in full although the hand-over overlaps it, because a request may arrive at its end.
func (b budget) needed() time.Duration {
	needed := b.delay + base.TaskStopTime(b.drain) + 2*stepTime + base.LastStepsTime
	if b.moves {
		needed += moveTime
	}
	return needed
}

// reserve returns the time that is kept for the node's own shutdown. Replicas that must move also get
// half of what exceeds the need, because users raise the total for large replicas.
func (b budget) reserve() time.Duration {
	if !b.moves {
		return min(base.LastStepsTime, b.total/4)
	}
	surplus := max(b.total-b.needed(), 0)
	return min(base.LastStepsTime+moveTime, b.total/3) + surplus/2
}

// forHandOver returns the hand-over's part of the time that is left.
func (budget) forHandOver(left time.Duration) time.Duration { return max(left-stepTime, left/2) }

// forRequests returns the requests' part of the time that is left. A request that never ends must not
// take the time in which the functions of App.Go save their state.
func (b budget) forRequests(left time.Duration) time.Duration {
	return max(min(b.drain, left*2/3), left/2)
}

package raft

import (
	"context"
	"time"
	"unsafe"

	"github.com/lni/dragonboat/v4"
)

// Dragonboat ticks all replicas of a host together, and its own way to suspend a group takes twenty
// election timeouts and leaves the election timers running. So dragonboat is told that a tick lasts
// a year, and the host delivers the real ticks to each replica. Raft's safety does not depend on
// ticks. TestDragonboat_Ticks fails if another version of dragonboat treats them differently.

// nominalTick is the length of a tick in dragonboat's configuration. The one tick that dragonboat
// adds in that time may make a request time out early.
const nominalTick = 365 * 24 * time.Hour

// A raftNode is dragonboat's pointer to a replica.
type raftNode unsafe.Pointer

//go:linkname findNode github.com/lni/dragonboat/v4.(*NodeHost).getShard
func findNode(nh *dragonboat.NodeHost, shard uint64) (raftNode, bool)

// queueTick also sets the time against which the nodes' requests expire.
//
//go:linkname queueTick github.com/lni/dragonboat/v4.(*NodeHost).sendTickMessage
func queueTick(nh *dragonboat.NodeHost, nodes []raftNode, requestTime uint64)

//go:linkname stepSoon github.com/lni/dragonboat/v4.(*node).StepReady
func stepSoon(n raftNode)

// ticksPerUnit returns the number of ticks in a unit of request time, which is about a tenth of an
// election timeout. Dragonboat takes a unit for a nominalTick, and a Duration holds only 292 of them.
func (h *Host) ticksPerUnit() time.Duration { return max(h.c.ElectionTimeout/h.tick/10, 1) }

// stretch returns how many periods of the ticker make one tick under the current election timeout.
func (h *Host) stretch() time.Duration {
	return (h.c.Election() + h.c.ElectionTimeout - 1) / h.c.ElectionTimeout
}

// timeout converts the timeout of a request to dragonboat's nominal time.
func (h *Host) timeout(d time.Duration) time.Duration {
	const fewest, most = 2, 200
	return min(max(d/h.tick/h.stretch()/h.ticksPerUnit(), fewest), most) * nominalTick
}

// withTimeout returns a context that ends after d, for the calls of dragonboat that derive a
// request's timeout from the deadline.
func (h *Host) withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, max(d, 2*h.tick))
	deadline, _ := ctx.Deadline()
	return nominalContext{ctx, time.Now().Add(h.timeout(time.Until(deadline)))}, cancel
}

// A nominalContext reports its deadline in nominal time.
type nominalContext struct {
	context.Context
	deadline time.Time
}

func (c nominalContext) Deadline() (time.Time, bool) { return c.deadline, true }

// startTicks ticks the replicas that are awake until stopTicks is called.
func (h *Host) startTicks() {
	stop, done := make(chan struct{}), make(chan struct{})
	h.stopTicks = func() { close(stop); <-done }
	go func() { // stops at stopTicks, which waits
		defer close(done)
		ticker := time.NewTicker(h.tick)
		defer ticker.Stop()
		for period := time.Duration(0); ; period++ {
			select {
			case <-ticker.C:
			case <-stop:
				return
			}
			if period%h.stretch() != 0 || h.tickAwake() {
				continue
			}
			h.awaitWaking(stop)
			select {
			case <-ticker.C: // This tick fell into the sleep.
			default:
			}
		}
	}()
}

// tickAwake ticks the replicas that are awake, and reports whether there are any.
func (h *Host) tickAwake() bool {
	now, ticked := h.age(), make([]raftNode, 0, 32)
	for shard, s := range h.sleepers.all() {
		if s.left(now) > 0 {
			continue
		}
		if n, ok := findNode(h.nh, shard); ok {
			ticked = append(ticked, n)
			s.ticks++
			s.ticked.Store(true)
			queueTick(h.nh, ticked[len(ticked)-1:], s.ticks/uint64(h.ticksPerUnit()))
		}
	}
	for _, n := range ticked { // All at once, so that their heartbeats share a write.
		stepSoon(n)
	}
	return len(ticked) > 0
}

// awaitWaking returns when a replica is awake or stop is closed.
func (h *Host) awaitWaking(stop <-chan struct{}) {
	for {
		now, left := h.age(), h.c.UntilPoll()
		for _, s := range h.sleepers.all() {
			left = min(left, s.left(now))
		}
		if left <= 0 {
			return
		}
		select {
		case <-time.After(left):
		case <-h.woken:
		case <-stop:
			return
		}
	}
}

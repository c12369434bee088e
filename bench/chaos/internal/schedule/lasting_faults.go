package schedule

import (
	"fmt"
	"math"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// untilHealed is the Length of a phase that does not end by itself.
const untilHealed = time.Duration(math.MaxInt64 / 2)

// A LastingFault strikes one node, or all nodes, for a whole run.
type LastingFault struct {
	Name, Details string
	// Shared applies each phase, and Heal, to every node.
	Shared bool
	// Phases are repeated in order until the fault is healed.
	Phases []Phase
	// Heal, if not nil, ends the fault. A node that is down is started afterwards in any case.
	Heal func(node int) error
	// ExtraAdaptTime delays the measurement beyond adaptTime.
	ExtraAdaptTime time.Duration
	// ReturnWithin, if not zero, is the time in which the healed node must get its share of the work back.
	ReturnWithin time.Duration
}

// A Phase is one step of a LastingFault.
type Phase struct {
	Begin  func(node int) error
	Length time.Duration
}

// Hardware can degrade a node's machine.
type Hardware interface {
	// DegradeLinks delays each packet to and from node i, and drops the given share of the packets.
	// Zero for both ends the fault.
	DegradeLinks(i int, delay time.Duration, loss float64) error
	// LowDisk sets whether the disk of node i is nearly full. It is called repeatedly, because the
	// node's files grow and shrink.
	LowDisk(i int, on bool) error
}

// A Severity scales the delays, losses and pauses of the lasting faults. The default is 1.
type Severity float64

func (s Severity) of(d time.Duration) time.Duration {
	return time.Duration(float64(s) * float64(d)).Round(time.Millisecond)
}

// ProcessFaults returns the lasting faults that need no control of the machines. slowDisk sets
// the delay of each sync of node i.
func (s Severity) ProcessFaults(c Cluster, slowDisk func(i int, delay time.Duration)) []LastingFault {
	const up, down = 5 * time.Second, 10 * time.Second
	kill := func(i int) error { c.Kill(i); return nil }
	pause, delay := s.of(3*time.Second), s.of(600*time.Millisecond)
	return []LastingFault{
		{Name: "dead", Details: "stays down", Phases: []Phase{{kill, untilHealed}}},
		{
			Name: "pauses", Details: fmt.Sprintf("is paused for %v in every %v", pause, pause+up),
			Phases: []Phase{{set(c.Pause, true), pause}, {set(c.Pause, false), up}}, Heal: set(c.Pause, false),
		},
		{
			Name: "crash-loop", Details: fmt.Sprintf("crashes %v after each start and restarts after %v", up, s.of(down)),
			Phases: []Phase{{kill, s.of(down)}, {c.Start, up}},
		},
		{
			Name: "slow-disk", Details: fmt.Sprintf("needs %v for a sync", delay),
			Phases: []Phase{{set(slowDisk, delay), untilHealed}}, Heal: set(slowDisk, 0),
		},
	}
}

// AllSlowDisks returns the lasting fault that delays the syncs of every node.
func (s Severity) AllSlowDisks(slowDisk func(i int, delay time.Duration)) LastingFault {
	delay := s.of(250 * time.Millisecond)
	return LastingFault{
		Name: "all-slow-disks", Details: fmt.Sprintf("needs %v for a sync", delay), Shared: true,
		Phases: []Phase{{set(slowDisk, delay), untilHealed}}, Heal: set(slowDisk, 0),
	}
}

// AllBusy returns the lasting fault that runs busy goroutines in the process of every node.
func (s Severity) AllBusy(busy func(i, goroutines int)) LastingFault {
	goroutines := int(12 * s)
	return LastingFault{
		Name: "all-busy", Details: fmt.Sprintf("runs %d busy goroutines", goroutines), Shared: true,
		Phases: []Phase{{set(busy, goroutines), untilHealed}}, Heal: set(busy, 0),
	}
}

// FailingWork returns the lasting fault that makes the steady callbacks of one node fail.
func FailingWork(failWork func(i int, on bool)) LastingFault {
	return LastingFault{
		Name: history.FailingWork, Details: "has callbacks that fail",
		Phases: []Phase{{set(failWork, true), untilHealed}}, Heal: set(failWork, false), ReturnWithin: 10 * time.Minute,
	}
}

// set returns a step that gives a node's fault a value.
func set[T bool | int | time.Duration](fault func(int, T), value T) func(int) error {
	return func(i int) error { fault(i, value); return nil }
}

// HardwareFaults returns the lasting faults of a node's links and of its disk space.
func (s Severity) HardwareFaults(h Hardware) []LastingFault {
	links := func(delay time.Duration, loss float64) func(int) error {
		return func(i int) error { return h.DegradeLinks(i, delay, loss) }
	}
	low := func(on bool) func(int) error { return func(i int) error { return h.LowDisk(i, on) } }
	delay, loss := s.of(400*time.Millisecond), 0.4*float64(s)
	return []LastingFault{
		{
			Name: history.SlowLinks, Details: fmt.Sprintf("has links that take %v each way", delay),
			Phases: []Phase{{links(delay, 0), untilHealed}}, Heal: links(0, 0),
		},
		{
			Name: "lossy-links", Details: fmt.Sprintf("has links that lose %.0f%% of the packets", 100*loss),
			Phases: []Phase{{links(0, loss), untilHealed}}, Heal: links(0, 0),
			// TCP backs off, so the verdict alone can take a minute. The hand-over then crosses the same links.
			ExtraAdaptTime: time.Minute,
		},
		{Name: "low-disk", Details: "has a nearly full disk", Phases: []Phase{{low(true), time.Second}}, Heal: low(false)},
	}
}

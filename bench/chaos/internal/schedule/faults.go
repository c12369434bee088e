package schedule

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

// A Cluster is a set of nodes that run the workloads. A method that stops a node does nothing if
// the node is down.
type Cluster interface {
	// Start starts node i unless it is running. It first waits for a Shutdown to finish. A node
	// that fails to start is recorded as crashed; an error means that the lab itself has failed.
	Start(i int) error
	// Kill ends the node's process at once.
	Kill(i int)
	// Shutdown begins a graceful stop.
	Shutdown(i int)
	// Pause stops or continues the node's process.
	Pause(i int, on bool)
	// Wipe empties the disk of a node that is down.
	Wipe(i int) error
	// Move gives a new address to a node that is down.
	Move(i int) error
}

// A Network can block the traffic between nodes.
type Network interface {
	// Drop silently discards the traffic from each node of one group to each node of the other.
	Drop(from, to []int) error
	// Reject resets and refuses the connections between node i and its peers.
	Reject(i int, peers []int) error
	// Heal ends all faults of the network.
	Heal() error
}

// A Target is the node that a fault strikes.
type Target struct {
	Node   int
	Others []int // the other nodes, in random order
	Rand   *rand.Rand
}

// All returns all nodes.
func (t Target) All() []int { return append([]int{t.Node}, t.Others...) }

// A Fault is one kind of fault.
type Fault struct {
	Name string
	// Alone keeps the fault from being combined with another.
	Alone bool
	// BreaksClock marks a fault that violates the assumptions behind leases.
	BreaksClock bool
	// Inject starts the fault. It may return details for the timeline.
	Inject func(Target) (details string, err error)
	// Heal, if not nil, ends the fault. Nodes that are down are started afterwards in any case.
	Heal func(Target) error
}

// ProcessFaults returns the faults that need no control of the network or the disk.
func ProcessFaults(c Cluster) []Fault {
	killThen := func(next func(int) error) func(Target) (string, error) {
		return func(t Target) (string, error) { c.Kill(t.Node); return "", next(t.Node) }
	}
	return []Fault{
		{Name: "kill", Inject: func(t Target) (string, error) { c.Kill(t.Node); return "", nil }},
		{Name: "kill-restart", Inject: killThen(c.Start)},
		{Name: "kill-all", Alone: true, Inject: func(t Target) (string, error) {
			for _, i := range t.All() {
				c.Kill(i)
			}
			return history.AllNodes, nil
		}},
		{Name: "restart", Inject: func(t Target) (string, error) { c.Shutdown(t.Node); return "", nil }},
		{
			Name:   "pause",
			Inject: func(t Target) (string, error) { c.Pause(t.Node, true); return "", nil },
			Heal:   func(t Target) error { c.Pause(t.Node, false); return nil },
		},
		{Name: "wipe", Inject: killThen(c.Wipe)},
		{Name: "move", Inject: killThen(c.Move)},
	}
}

// NetworkFaults returns the partitions. The reject faults run alone, so that the elections during
// them have no other cause.
func NetworkFaults(n Network) []Fault {
	heal := func(Target) error { return n.Heal() }
	separate := func(a, b []int) (string, error) {
		return fmt.Sprintf("between %v and %v", a, b), errors.Join(n.Drop(a, b), n.Drop(b, a))
	}
	reject := func(i int, peers []int) (string, error) {
		return fmt.Sprintf("between %d and %v", i, peers), n.Reject(i, peers)
	}
	return []Fault{
		{Name: "partition", Heal: heal, Inject: func(t Target) (string, error) {
			all := t.All()
			minority := 1 + t.Rand.IntN(len(all)/2)
			return separate(all[:minority], all[minority:])
		}},
		{Name: "partial-partition", Heal: heal, Inject: func(t Target) (string, error) {
			return separate([]int{t.Node}, t.Others[:1+t.Rand.IntN(len(t.Others)-1)])
		}},
		{Name: "one-way-partition", Heal: heal, Inject: func(t Target) (string, error) {
			from, to := []int{t.Node}, t.Others
			if t.Rand.IntN(2) == 0 {
				from, to = to, from
			}
			return fmt.Sprintf("from %v to %v", from, to), n.Drop(from, to)
		}},
		{Name: "reject", Alone: true, Heal: heal, Inject: func(t Target) (string, error) {
			return reject(t.Node, t.Others)
		}},
		{Name: "reject-one", Alone: true, Heal: heal, Inject: func(t Target) (string, error) {
			return reject(t.Node, t.Others[:1])
		}},
	}
}

// DiskFaults returns the fault that fills a node's disk.
func DiskFaults(fill func(i int, on bool) error) []Fault {
	return []Fault{{
		Name:   "full-disk",
		Inject: func(t Target) (string, error) { return "", fill(t.Node, true) },
		Heal:   func(t Target) error { return fill(t.Node, false) },
	}}
}

// Overload returns the fault in which a node's callers ask for more than the cluster can serve.
func Overload(set func(i int, on bool)) Fault {
	return Fault{
		Name:   "overload",
		Inject: func(t Target) (string, error) { set(t.Node, true); return "", nil },
		Heal:   func(t Target) error { set(t.Node, false); return nil },
	}
}

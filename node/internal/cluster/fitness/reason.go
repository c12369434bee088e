package fitness

import "github.com/oarlock/oarlock/membership"

// A Reason says why a node is unfit. The values are gossiped and never change. If several reasons
// apply, the lowest is reported, because it tends to cause the later ones.
type Reason uint8

// The reasons.
const (
	Fit Reason = iota
	Restarts
	Pauses
	Network
	SlowDisk
	Leases
	FullDisk
	// Busy replaces a reason that is Slow if the run queue explains the symptom.
	Busy
	// Work means that the user's work fails on the node, and succeeds on its peers; see package work.
	Work
	// Damage means that the node has damaged files, or a replica that differs from the others. It hides
	// every reason that is not Slow.
	Damage
)

// Of returns the verdict on a member. A crash loop counts before the member's new process has heard
// of it.
func Of(m membership.Member) Reason {
	switch {
	case m.State == membership.Left:
		return Fit
	case m.Shaky:
		return Restarts
	}
	return Reason(m.Unfit)
}

// UnfitForShards reports whether shards and their replicas should avoid a member.
func UnfitForShards(m membership.Member) bool { return Of(m).concernsShards(m.FitForShards) }

// HasDamage reports whether a member announces Damage, even if it also keeps restarting.
func HasDamage(m membership.Member) bool { return Reason(m.Unfit) == Damage }

func (r Reason) concernsShards(workIsElsewhere bool) bool {
	return r != Fit && (r != Work || !workIsElsewhere)
}

// Slow reports whether the node's own timeouts, and so its view of its peers, are unreliable.
func (r Reason) Slow() bool { return r >= Pauses && r <= Leases || r == Busy }

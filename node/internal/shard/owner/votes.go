package owner

import "time"

// A Vote says when a replica that elected the leader last heard from an earlier leader. The replica
// had already moved to the leader's term, so it acknowledges nothing of an earlier term afterwards.
type Vote struct {
	Replica uint64
	Heard   time.Duration // on the leader's clock; see LastHeard
}

// LastHeard converts the silence that a vote reports to an instant on the clock that received the
// vote. A delayed vote only makes that instant later. A voter that cannot tell reports no silence,
// and so counts as having heard from an earlier leader just now.
func LastHeard(received, silence time.Duration) time.Duration { return received - max(silence, 0) }

// WaitFrom returns the instant from which a leader waits out the lease of the node owner. No
// confirmation of that lease can have begun later.
//
// t0 is the start of the leader's own confirmation, which is always such an instant. voters maps the
// group's voters to their nodes, as of that confirmation. votes has at most one vote per replica,
// all of the leader's term, and includes the leader's own.
//
// A confirmation needs a quorum, which shares a voter with every other majority. That voter heard
// from the owner after the confirmation began, unless it is the owner itself. So the latest contact
// of a majority without the owner is such an instant too.
func WaitFrom(t0 time.Duration, owner string, voters map[uint64]string, votes []Vote) time.Duration {
	if 2*len(votes) <= len(voters) || len(votes) == 0 {
		return t0
	}
	latest := votes[0].Heard
	for _, v := range votes {
		if node, ok := voters[v.Replica]; !ok || node == owner {
			return t0
		}
		latest = max(latest, v.Heard)
	}
	return min(latest, t0)
}

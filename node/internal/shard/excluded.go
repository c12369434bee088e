package shard

import "time"

// excludedElections is how long a voter must be without a leader to count as excluded, in election
// timeouts.
const excludedElections = 10

// Excluded reports whether the shard probably works without the local voter: the voter has long had
// no contact with a leader, while gossip shows a quorum of other nodes that have had time to elect one.
func (local *Local) Excluded() bool {
	rep, limit := local.Replica(), excludedElections*local.rt.Timing().Election
	if rep == nil || !rep.IsVoter() || !local.Wanted(rep.ID) {
		return false
	}
	if contact := time.Duration(rep.leaderContactAt.Load()); contact == 0 || rep.now()-contact < limit {
		return false
	}
	others, alive := rep.otherVoters(), 0
	for _, r := range others {
		if local.peers.Alive(r.GetNode()) && local.peers.Gossip.Age(r.GetNode()) >= limit {
			alive++
		}
	}
	return 2*alive > len(others)+1
}

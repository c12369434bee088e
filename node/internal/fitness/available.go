package fitness

import "github.com/oarlock/oarlock/membership"

// Willing reports whether a member would accept a shard if it can be reached.
func Willing(x membership.Member) bool { return !x.Leaves && !x.Stalled && x.State != membership.Left }

// Available reports whether a member is willing and alive. An answer to a probe overrules gossip,
// because a slow node's gossip suspects healthy peers.
func (m *Monitor) Available(x membership.Member) bool {
	return Willing(x) && (x.State == membership.Alive || m.Reaches(x.ID))
}

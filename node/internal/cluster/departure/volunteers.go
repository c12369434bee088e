package departure

import (
	"context"

	"github.com/oarlock/oarlock/membership"
)

// Volunteer tells stopping peers that this node can take some work over, until withdraw is called. work
// returns the name of the work, which may be unknown until the node has a cluster.
func (c *Coordinator) Volunteer(work func() string) (withdraw func()) {
	c.volunteered.Store(&work, nil)
	return func() { c.volunteered.Delete(&work) }
}

// AnyVolunteers reports whether a node that stays confirms that it can take the work over.
func (c *Coordinator) AnyVolunteers(ctx context.Context, work string) bool {
	var nodes []string
	for _, m := range c.peers.Gossip.Select(func(m membership.Member) bool { return !m.Leaves }) {
		nodes = append(nodes, m.ID)
	}
	return c.anyStays(ctx, nodes, work)
}

func (c *Coordinator) volunteersFor(work string) bool {
	for name := range c.volunteered.Range {
		if (*name.(*func() string))() == work {
			return true
		}
	}
	return false
}

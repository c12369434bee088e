package peer

import (
	"cmp"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/membership"
)

// Proven is how long gossip takes to settle. A node must have been seen alive for this long before
// it receives missing replicas, and a process this old has heard of every live node.
const Proven = 5 * time.Second

// Name returns the name of a node or a guest, or "" if gossip does not know the node.
func (c *Client) Name(id string) string {
	m, _ := c.Gossip.Member(id)
	return cmp.Or(m.Name, GuestName(id))
}

// Alive reports whether gossip sees the node as alive and its disk is not stalled.
func (c *Client) Alive(id string) bool {
	m, ok := c.Gossip.Member(id)
	return ok && Healthy(m)
}

// Healthy reports whether a gossip member is alive and its disk is not stalled.
func Healthy(m membership.Member) bool { return m.State == membership.Alive && !m.Stalled }

// Stays reports whether a node is healthy and not shutting down.
func (c *Client) Stays(id string) bool {
	m, ok := c.Gossip.Member(id)
	return ok && Healthy(m) && !m.Leaves
}

// TrackSince updates since so that it holds exactly the nodes that are seen, each with the time
// when it was first seen.
func TrackSince(since map[string]time.Duration, seen map[string]bool, now time.Duration) {
	for id, yes := range seen {
		if _, ok := since[id]; yes && !ok {
			since[id] = now
		}
	}
	for id := range since {
		if !seen[id] {
			delete(since, id)
		}
	}
}

// NoQuorum returns a message if a shard cannot be changed because too few of its voters' nodes are
// alive. It returns "" if there is a quorum or no voter is known.
func (c *Client) NoQuorum(shard uint32, voters []string) string {
	up := 0
	for _, id := range voters {
		if c.Alive(id) {
			up++
		}
	}
	if len(voters) == 0 || 2*up > len(voters) {
		return ""
	}
	return fmt.Sprintf("shard %d has no majority: start the nodes that have its replicas", shard)
}

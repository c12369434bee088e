package peer

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Gossip dials the last addresses of absent nodes, so that partitions heal. For that it is enough to
// keep dialing the nodes with replicas, because one side of any partition lacks such a node. An absent
// node without replicas has departed. It rarely returns, and its address may pass to another service.
// Its dials therefore back off and end. If the node does return, it dials the cluster itself.
const (
	// promptRedials is how long a departed node is dialed in every round. The pauses then double.
	promptRedials = 30 * time.Second
	// departedLifetime is how long the address of a departed node is used.
	departedLifetime = 30 * time.Minute
	// strandedRedialPause is the longest pause on a node that lacks a majority of the nodes with
	// replicas. Its shard map may be outdated, so it gives up no address.
	strandedRedialPause = time.Minute
)

// departures tracks the dials of departed nodes.
type departures struct {
	withReplicas atomic.Pointer[func() []string] // nil until the node belongs to a cluster

	mu    sync.Mutex // guards nodes
	nodes map[string]departure
}

// A departure holds the times of the first and the latest dial of a departed node.
type departure struct{ first, latest time.Duration }

func (d departure) due(now time.Duration, stranded bool) bool {
	pause := d.latest - d.first - promptRedials
	if stranded {
		return now-d.latest >= min(pause, strandedRedialPause)
	}
	return now-d.latest >= pause && now-d.first < departedLifetime
}

// TrackDepartures makes dials back off for the absent nodes that withReplicas does not list.
func (c *Client) TrackDepartures(withReplicas func() []string) {
	c.departed.withReplicas.Store(&withReplicas)
}

// Redial reports whether gossip should dial a node now if that node is absent, and counts the dial. It
// implements membership.Config.Redial.
func (c *Client) Redial(id string) bool {
	if !c.hasDeparted(id) {
		return true
	}
	now, stranded := c.rt.Clock.Now(), c.stranded()
	c.departed.mu.Lock()
	defer c.departed.mu.Unlock()
	d, known := c.departed.nodes[id]
	switch {
	case !known:
		d.first = now
	case !d.due(now, stranded):
		return false
	}
	d.latest = now
	c.departed.nodes[id] = d
	return true
}

// DueAddresses returns the remembered addresses that gossip should try now. It implements
// membership.Config.Peers.
func (c *Client) DueAddresses() (due []string) {
	remembered := c.Known.Peers()
	c.pruneDepartures(remembered)
	for id, addr := range remembered {
		if c.Redial(id) {
			due = append(due, addr)
		}
	}
	return due
}

// pruneDepartures forgets the nodes that are back, and those without any known address.
func (c *Client) pruneDepartures(remembered map[string]string) {
	c.departed.mu.Lock()
	defer c.departed.mu.Unlock()
	maps.DeleteFunc(c.departed.nodes, func(id string, _ departure) bool {
		_, inGossip := c.Gossip.Addr(id)
		return !c.hasDeparted(id) || !inGossip && remembered[id] == ""
	})
}

// BackedOff reports whether a node departed a while ago, so that only gossip should still dial it.
func (c *Client) BackedOff(id string) bool { return c.departedFor(id, promptRedials) && !c.stranded() }

// departedFor reports whether a node departed at least that long ago.
func (c *Client) departedFor(id string, least time.Duration) bool {
	c.departed.mu.Lock()
	d, known := c.departed.nodes[id]
	c.departed.mu.Unlock()
	return known && c.rt.Clock.Now()-d.first >= least && c.hasDeparted(id)
}

func (c *Client) hasDeparted(id string) bool {
	withReplicas := c.departed.withReplicas.Load()
	return withReplicas != nil && !slices.Contains((*withReplicas)(), id) && !c.isUp(id)
}

// stranded reports whether gossip shows no majority of the nodes with replicas. It may be called only
// after TrackDepartures.
func (c *Client) stranded() bool {
	nodes, up := (*c.departed.withReplicas.Load())(), 0
	for _, id := range nodes {
		if c.isUp(id) {
			up++
		}
	}
	return 2*up <= len(nodes)
}

func (c *Client) isUp(id string) bool {
	m, known := c.Gossip.Member(id)
	return known && Up(m)
}

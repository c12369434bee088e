package shard

import (
	"slices"
	"time"
)

// A voter follows the log if it was in sync within this many election timeouts, or within minLagLimit
// if that is longer. A reconnection or a single slow sync takes less.
const (
	lagElectionTimeouts = 3
	minLagLimit         = 3 * time.Second
)

func (s *shared) lagLimit() time.Duration {
	return s.rt.Allow(max(minLagLimit, lagElectionTimeouts*s.rt.Timing().Election))
}

// Lagging returns the sorted nodes whose voters do not follow the log: they have not responded for a
// few seconds, lack entries that were committed that long ago, or have never caught up with this
// leader. Unlike Follows, it sends nothing and never blocks.
func (o *Ownership) Lagging() (nodes []string) {
	limit := o.lagLimit()
	for id, node := range o.replica.Voting() {
		if id != o.replica.ID && time.Since(o.raft.InSyncAt(o.local.ID, id, o.term.Load())) > limit {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Recent reports whether the ownership is so new that a healthy voter may still be Lagging.
func (o *Ownership) Recent() bool { return o.rt.Clock.Now()-o.startedAt < o.rt.Timing().Election }

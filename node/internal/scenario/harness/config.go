package harness

import (
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
)

// OwnerLease is the default of Config.OwnerLease.
const OwnerLease = 800 * time.Millisecond

// TrimDelay is how long a history can stay over its limit. The owner checks every 10 s.
const TrimDelay = 11 * time.Second

// ExpiryBound returns the longest time that a lock stays held after its last renewal: the TTL on
// the slowest permitted clock.
func ExpiryBound(ttl time.Duration) time.Duration { return ttl + ttl/99 + 1 }

// SessionTTL sets Config.SessionTTL on every node.
func SessionTTL(d time.Duration) func(int, *node.Config) {
	return func(_ int, c *node.Config) { c.SessionTTL = d }
}

// ReplaceAfter sets Config.ReplaceAfter on every node.
func ReplaceAfter(d time.Duration) func(int, *node.Config) {
	return func(_ int, c *node.Config) { c.ReplaceAfter = d }
}

// ShortHistory limits the history to 100 changes.
func ShortHistory(_ int, c *node.Config) { c.History = 100 }

// ShortLogs compacts the log so early that a replica more than ten entries behind needs a snapshot.
func ShortLogs(_ int, e *env.Env) { e.SnapshotEntries, e.KeptEntries = 10, 1 }

// GrowingCluster returns options for a cluster of two shards that replaces a dead node after 20 s.
// If change is not nil, it adjusts each node's Config.
func GrowingCluster(change func(c *node.Config)) *nodetest.Options {
	return &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) {
		c.ReplaceAfter = 20 * time.Second
		if change != nil {
			change(c)
		}
	}}
}

// HideHashes is an Options.Env for a node whose replicas a test makes differ from the others. The cluster's
// checker would otherwise report the difference whenever it sees them at the same index.
func HideHashes(_ int, e *env.Env) {
	inspect := e.Inspect
	e.Inspect = func(inside env.Inspector) { inspect(withoutHashes{inside}) }
}

type withoutHashes struct{ env.Inspector }

func (withoutHashes) Hash(int) (uint64, bool) { return 0, false }

package base

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// DefaultDrainTimeout is the default of node.Config.DrainTimeout.
const DefaultDrainTimeout = 10 * time.Second

// TaskStopTime returns how long a task's requests and its function may together take to stop.
func TaskStopTime(drainTimeout time.Duration) time.Duration { return drainTimeout + drainTimeout/2 }

// Config holds the validated settings that the internal packages read, with defaults filled in.
// The fields are documented at node.Config.
type Config struct {
	Dir        string
	Zone       string
	Bind       string
	Advertise  string
	Join       []string // one address each
	Discovers  bool     // Config.Discover is set
	NoReplicas bool
	MaxMoves   int
	History    int
	MaxFormat  uint32
	// HistoryBytes is zero if the limit follows from the size of the disk.
	HistoryBytes int64
	// LoopbackOnly means that the node has no permission to talk to other machines.
	LoopbackOnly bool
	// Guest, if set, is the name of a short-lived client without a directory that only calls the
	// owners of shards. It takes no part in gossip and serves no requests, so the cluster knows
	// nothing of it but its sessions. The commands lock and once are guests.
	//
	// A member would need hundreds of milliseconds to leave, and would be probed and listed after a
	// kill.
	Guest string

	IgnoreFailingWork bool
	Release           string

	Bootstrap       int
	TokensFromClock bool
	// Shards and Replicas are zero if the node accepts any value from the cluster that it joins.
	Shards, Replicas int
	// BootstrapShards and BootstrapReplicas are the values for a cluster that this node creates.
	BootstrapShards, BootstrapReplicas int

	// Ceilings limits the timeouts that adapt. The fields below are the values for a calm cluster, and
	// Runtime.Timing has the current values.
	Ceilings timing.Timeouts

	SessionTTL      time.Duration
	ElectionTimeout time.Duration
	OwnerLease      time.Duration
	RequestTimeout  time.Duration
	DrainTimeout    time.Duration
	ReplaceAfter    time.Duration
	StallTimeout    time.Duration

	ReplaceAfterChosen bool // the user has set ReplaceAfter
}

// HasSeeds reports whether the node has been told where to look for other nodes.
func (c Config) HasSeeds() bool { return len(c.Join) > 0 || c.Discovers }

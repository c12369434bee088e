package env

import (
	"context"
	"time"
)

// InspectorOf returns the Inspector of a *node.Node. Package node sets the variable during
// initialization, which gives tests and package ratelimit access without an exported method on Node.
var InspectorOf func(node any) Inspector

// An Inspector lets tests read a node's private state and inject faults. Nodes are named by UUID.
type Inspector interface {
	ReplicaInspector
	OwnerInspector
	ClientInspector

	// BeginClose is the first step of Close, and does not block. From then on, an error of the disk
	// does not count as a failure of the node. The caller must call finish, which is the rest of Close.
	BeginClose() (finish func() error)
}

// A ReplicaInspector reaches a node's replicas and its database.
type ReplicaInspector interface {
	// HasReplica reports whether the node runs a replica of the shard. The replica may be empty.
	HasReplica(shard int) bool
	// Applied returns the index of the last entry that the local replica has applied. ok is false
	// if the node runs no replica of the shard.
	Applied(shard int) (index uint64, ok bool)
	// Hash returns a hash of the local replica's whole state. It is slow for a large state.
	Hash(shard int) (hash uint64, ok bool)
	// Leads reports whether Raft names the local replica as the leader, and the term.
	Leads(shard int) (leads bool, term uint64)
	// Asleep reports whether the local replica of the shard sleeps.
	Asleep(shard int) bool
	// Transfer moves Raft leadership to another node without telling the owner. The ownership is
	// not released, so the next owner waits for the lease.
	Transfer(shard int, node string) error
	// Propose proposes an entry through this node, like a forwarded proposal that arrives late.
	Propose(ctx context.Context, shard int, entry []byte) error
	// Voters returns the nodes whose replicas may lead the shard. It needs a local replica.
	Voters(shard int) []string
	// VoterCount counts the shard's voting replicas, including those that the layout no longer
	// lists. It needs a local replica.
	VoterCount(shard int) int
	// IsVoter reports whether the Raft membership that the local replica has applied includes a
	// voting replica on the given node.
	IsVoter(shard int, node string) bool
	// SetReplicas writes a layout that puts the shard on the given nodes, as the planner would.
	// The shard's Raft membership must match its current layout.
	SetReplicas(ctx context.Context, shard int, nodes ...string) error
	// Reopen repeats the notification that the local replica was opened.
	Reopen(shard int)
	// OnApply makes the apply worker call f after each update of the shard, which must be idle now.
	OnApply(shard int, f func())
	// ReadStale calls read the way a Stale view reads the local replica, and reports whether the
	// replica was fresh enough.
	ReadStale(shard int, maxAge time.Duration, read func()) bool
	// Refresh makes the local replica apply all committed entries, as a stale read does when the
	// replica is too old.
	Refresh(shard int) bool
	// StoredReplicas describes each Raft log and shard state on the node's disk, and each replica
	// that the node expects to find at its next start.
	StoredReplicas() []string
	// Scan checks the node's whole database for corruption. It returns nil for a closed node.
	Scan() error
}

// An OwnerInspector reaches the shards that a node owns.
type OwnerInspector interface {
	// Settled reports whether the node has nothing to hand over: it is the preferred live node
	// for every shard that it owns. If it owns the system shard, it also has no replica to move.
	Settled() bool
	// HandOver hands the shard over to another node, as the balancer does. It does nothing if
	// this node is not the owner.
	HandOver(shard int, to string)
	// QueuedOps counts the waiting operations whose age the owner tracks.
	QueuedOps(shard int) int
	// RetainedJobs counts the completed jobs that this node's latest ownership has yet to expire.
	RetainedJobs(shard int) int
	// ForceLoggedRenewals sends each session's next renewal through the Raft log, as happens
	// after a change of owner.
	ForceLoggedRenewals(shard int)
	// FillNetwork takes the node's whole network budget for large entries until free is called.
	FillNetwork() (free func())
}

// A ClientInspector reaches a node's sessions, grants and watches.
type ClientInspector interface {
	// Sessions returns the sessions that the node holds or held a moment ago. The commands lock and
	// once derive the deadline of their watchdog from it.
	Sessions() []Session
	// SessionContexts counts the contexts attached to the implicit session with the shard.
	SessionContexts(shard int) int
	// SessionGrants counts the grants attached to the implicit session with the shard.
	SessionGrants(shard int) int
	// ExhaustSequence begins and finishes as many operations of the implicit session as may
	// follow an unanswered one.
	ExhaustSequence(shard int) error
	// BackgroundReleases counts the grants that the node is releasing in the background.
	BackgroundReleases() int64
	// BlockRelease makes every release of a *node.Run wait until free is called.
	BlockRelease(run any) (free func())
	// ScannedByWatches counts the revisions of the shard that the reads of watches on this node have covered.
	ScannedByWatches(shard int) uint64
	// WatchedPrefixes counts the key prefixes of the shard that watches on this node wait for.
	WatchedPrefixes(shard int) int
	// PutUnknownField sends the shard's owner a Put with a field from a later version.
	PutUnknownField(ctx context.Context, shard int) error
	// SystemShard returns the *node.Shard through which the node itself watches the shard map.
	SystemShard() any
}

// A Session is what a node knows about a session that it holds.
type Session struct {
	Shard   int
	Token   uint64
	TTL     time.Duration
	Renewed time.Duration // when the last accepted renewal was sent, by the node's clock
	Trusted bool          // the holder still considers the session valid
}

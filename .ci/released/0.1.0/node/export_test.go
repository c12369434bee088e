package node

import (
	"context"
	"time"
)

// The tests of release 0.1.0 reach a node's private state through these functions.

func Contexts(n *Node, shard int) int          { return inspector{n}.SessionContexts(shard) }
func Cool(n *Node, shard int)                  { inspector{n}.ForceLoggedRenewals(shard) }
func Depose(n *Node, shard int, to string)     { _ = inspector{n}.Transfer(shard, to) }
func FillNetwork(n *Node) (free func())        { return inspector{n}.FillNetwork() }
func HandOver(n *Node, shard int, to string)   { inspector{n}.HandOver(shard, to) }
func Here(n *Node, shard int) bool             { return inspector{n}.HasReplica(shard) }
func Holds(n *Node, shard int) int             { return inspector{n}.SessionGrants(shard) }
func Kept(n *Node, shard int) int              { return inspector{n}.RetainedJobs(shard) }
func Occupy(r *Run) (free func())              { return inspector{}.BlockRelease(r) }
func Queued(n *Node, shard int) int            { return inspector{n}.QueuedOps(shard) }
func Refresh(n *Node, shard int) bool          { return inspector{n}.Refresh(shard) }
func Reopen(n *Node, shard int)                { inspector{n}.Reopen(shard) }
func Replicas(n *Node) []string                { return inspector{n}.StoredReplicas() }
func Returning(n *Node) int64                  { return inspector{n}.BackgroundReleases() }
func Settled(n *Node) bool                     { return inspector{n}.Settled() }
func System(n *Node) *Shard                    { return n.systemShard() }
func UseNumbers(n *Node, shard int) error      { return inspector{n}.ExhaustSequence(shard) }
func Voters(n *Node, shard int) []string       { return inspector{n}.Voters(shard) }
func Votes(n *Node, shard int, id string) bool { return inspector{n}.IsVoter(shard, id) }
func Voting(n *Node, shard int) int            { return inspector{n}.VoterCount(shard) }
func Waited(n *Node, shard int) int            { return inspector{n}.WatchedPrefixes(shard) }

func LayOut(ctx context.Context, n *Node, shard int, nodes ...string) error {
	return inspector{n}.SetReplicas(ctx, shard, nodes...)
}

func PutLater(ctx context.Context, n *Node, shard int) error {
	return inspector{n}.PutUnknownField(ctx, shard)
}

func ReadStale(n *Node, shard int, maxAge time.Duration, read func()) bool {
	return inspector{n}.ReadStale(shard, maxAge, read)
}

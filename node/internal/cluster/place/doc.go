// Package place decides which nodes should hold the replicas of each shard.
//
// The decision is a pure function of its input. It uses no clock, network or goroutine, and keeps
// no state between calls. The same input must give the same answer on every machine, so all
// arithmetic that affects a decision uses integers.
//
// There is no ideal layout that shards move towards. A shard stays as it is unless it has one of
// these problems, which are fixed in this order:
//
//  1. A replica is on a node that is gone or leaving.
//  2. The shard has too few replicas.
//  3. The shard has too many replicas.
//  4. The shard has replicas on nodes that run Own, the workers, but all of those have been away
//     for longer than a restart.
//  5. Two replicas share a zone.
//  6. The shard has a replica on an idle node, and fewer than two on workers. Only the first worker may
//     be a new node.
//  7. A node has clearly more replicas than another, and a move would not undo the fix of problem 10.
//     The system shard does not count if each shard can have only one worker.
//  8. An idle node comes before a worker.
//  9. A node is the preferred owner of too many or too few shards, not counting the system shard.
//  10. Too many shards of one owner have the same successor.
//
// Each rebalancing move decreases a cluster-wide sum, whichever nodes are away at the time, so no
// shard is ever moved back and forth.
//
// A new replica goes to a zone that the shard does not have yet. Rendezvous hashing chooses among
// the least loaded nodes there. Zones take precedence over load: with three zones and three
// replicas, a zone's only node gets a replica of every shard. A node gets at most four times its share
// by weight, unless it prevents a majority in another zone or is one of a shard's first two workers.
//
// A layout has an odd number of replicas, and a change keeps more than half of the live ones.
// Single-replica layouts are the exception: one is replaced by another, and one remains when all
// nodes but one leave. A shard does not shrink to one replica because a node died, or because a
// node leaves while two others stay. It keeps three replicas until there is a replacement node.
//
// The package changes no membership. Each shard's owner does that, one replica at a time, adding
// before it removes.
package place

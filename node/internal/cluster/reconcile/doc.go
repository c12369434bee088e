// Package reconcile carries out what the planner decided. Owners change their shards' Raft members,
// and every node starts and deletes its own replicas. The package also drains and removes this
// node, and raises the cluster format.
//
// Members change one at a time, and a step is refused if another change came in between. A new
// replica votes only after it has caught up. A replica's data is deleted only when the shard map no
// longer has the replica and a quorum knows that it was removed.
package reconcile

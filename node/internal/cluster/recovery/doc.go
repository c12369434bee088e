// Package recovery continues shards that have lost their quorum for good, and protects their last
// copies until then. docs/internals/protocol.md has the whole argument for its safety.
//
// A recovery replaces a shard's Raft group, and an epoch numbers the groups of a shard. Raft cannot
// protect that step, because the old group has no quorum to agree to it. These invariants do:
//
//   - The survivors start at most one group in place of a stopped group.
//   - No survivor votes or renews a session in the old group once the new group runs.
//   - The new group begins with the most advanced data that any survivor has, and its tokens and
//     revisions exceed those of all earlier groups.
//   - No copy is deleted before the new group is replicated.
//
// Every node has a Service. The node that an operator asks coordinates these steps, and stores nothing
// of its own, so any node can repeat them after a crash:
//
//  1. A survey collects each member's layouts, copies and intents (survey.go, report.go).
//  2. A Plan names the stopped shards, their best copies and the nodes to expel (plan.go). It gives each
//     shard a source with enough disk space (measure.go, room.go). The operator confirms the plan
//     (confirmation.go). Up to here, the missing nodes can still return.
//  3. Every node that can store replicas durably accepts an owner.Intent for each shard, expels those
//     nodes, and stops its replicas of the old groups (recover.go, accept.go).
//  4. The source of each intent writes the state of a new group with one replica, and adopts that
//     group's layout (start.go). That commits the recovery. The planner adds the other replicas.
//
// Nodes that were absent have promised nothing, and may be a quorum of the old group. Such a node
// therefore asks its peers before it runs replicas (restart.go), and the members keep telling the expelled
// nodes (notices.go, notes.go). If a partition prevents both, only fencing stops the old group's effects.
//
// Independently of that, a node passes a stopped shard's only copy to another node (spares.go,
// transfer.go). Spare copies and old replicas are deleted once the shard is replicated again.
//
// The nodes exchange JSON through Node.Ask. Fields may be added, but never changed.
package recovery

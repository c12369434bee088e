// Package recovery continues shards that have lost their quorum for good, and protects their last
// copies until then. docs/internals/protocol.md has the argument for its safety.
//
// Every node has a Service. The node that an operator asks coordinates these steps, and stores nothing
// of its own, so any node can repeat them after a crash:
//
//  1. A survey collects each member's layouts, copies and intents (survey.go).
//  2. A Plan names the stopped shards, their best copies and the nodes to expel (plan.go). The
//     operator confirms the plan (confirmation.go).
//  3. Every node that can store replicas durably accepts an owner.Intent for each shard, expels those
//     nodes, and stops its replicas of the old groups (recover.go, accept.go).
//  4. The source of each intent writes the state of a new group with one replica, and adopts that
//     group's layout (seed.go). That commits the recovery. The planner adds the other replicas.
//
// Independently of that, a node passes a stopped shard's only copy to another node (spares.go,
// transfer.go). Spare copies and old replicas are deleted once the shard is replicated again.
//
// The nodes exchange JSON through Node.Ask. Fields may be added, but never changed.
package recovery

// Package work finds out whether the user's work fails because of this node. It supplies the reason
// fitness.Work, and the gate at which the rollout of a broken release halts.
//
// A Set is a task set, a loop, the callbacks of one pool, or those of Own. It records the Runs of its keys. Keys
// move in units: shards, partitions or single keys. The sets of one Group share their units.
//
// Each set has a judge, a pure state machine whose phases describe the rule. The Monitor gives the judge
// the local keys and a survey of the peers' reports. Owners and planners follow the resulting
// assign.Restriction, which covers only the set's group. A move that does not help is undone, so that the
// node falls back to what it would do without the rule.
//
// The gate learns from gossip which peers are ready, and which release they run.
//
// A set does nothing until a run fails, and contacts peers only once most of its keys fail here, or a
// probe waits at the gate. All results only advise placement. No lease or session depends on them.
package work

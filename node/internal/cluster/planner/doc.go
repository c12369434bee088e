// Package planner decides on which nodes the replicas of each shard belong, and writes that to the
// shard map.
//
// Only the owner of the system shard plans, and its writes are fenced by that ownership. The
// placement itself is a pure function in package place. A replica that should go stays in the
// layout until its replacements have caught up, and a replica ID is never used again. How long a
// node has been away is kept in records with TTLs, so a new planner continues where the last one
// stopped.
package planner

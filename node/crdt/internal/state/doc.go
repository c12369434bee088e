// Package state has the merge rules of package crdt. It is pure: callers pass the time, and nothing
// here uses a network or a goroutine.
//
// # Writers and logs
//
// Each replica is a writer with a random ID, so a restarted process never reuses an entry. A writer
// numbers its changes, and only the writer replaces its entries. Its unexpired entries, in that
// order, are its log. A digest says how much of each log a replica has.
//
// A counter has an entry for each key, writer and time slot. A set is an observed-remove set: it
// has each writer's latest add of an element, and tombstones that name the adds that they remove.
//
// # Time
//
// Each writer has a clock that starts at zero, and a deadline is a reading of that clock. Replicas
// pass on their readings of all clocks, keep the highest, and advance them with their own monotonic
// time. A delayed message or a suspended machine therefore cannot extend a deadline.
//
// A tombstone has the deadline of its add, on the same clock. A replica that has dropped the
// tombstone thus rejects the add as expired.
//
// # Merging
//
// A merge takes the maximum of each clock and the newest version of each entry, and drops what has
// expired. A newer version never has an earlier deadline, so merging is commutative, associative
// and idempotent.
package state

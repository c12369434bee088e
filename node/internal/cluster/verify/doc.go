// Package verify looks for damage while good copies still exist. It repairs nothing and fails no probe.
// Its findings make a node unfit, and keep backups and new replicas from copying that node.
//
// Any node can coordinate a check. It starts jobs on the nodes with replicas, and polls them:
//
//  1. Each node scrubs its files, and remembers the damage until its next scrub, also across restarts.
//  2. For one shard at a time, the replicas expect a random marker. The coordinator commits an operation
//     that contains the marker and changes nothing. Each replica hashes its state as of that entry.
//  3. The replicas that differ twice are stored in the system shard, so a restart does not clear them.
//     Each node reports those that it runs.
//
// Only nodes whose scrub has just passed are compared. Damage that an ordinary read meets becomes a
// finding too.
package verify

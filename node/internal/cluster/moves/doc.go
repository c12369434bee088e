// Package moves records when and why shards, partitions and keys change their holders, and when tasks
// restart. The history is for people. No decision depends on it, and no holder waits for it.
//
// Each node has a [Recorder], which keeps in memory what the node holds and why it gave up the rest. A
// change of holder is recorded by the new holder, after that holder has begun to work:
//
//  1. The shard's last claim, or the plan of the pool or set, names the former holder.
//  2. The new holder asks that node why its hold ended. Without an answer, it judges by gossip and by
//     the node's port, and corrects the entry if the node returns.
//  3. The new holder logs the change, and adds it to its next segment.
//
// A segment is an immutable record of the system shard with many entries. Thousands of moves thus cost
// one write, and writers never conflict. Segments have no session and no TTL, because both would keep an
// idle shard writing.
//
// The history lacks these changes:
//
//   - The entries that a node had not written when it crashed, or when it shut down while the system
//     shard had no quorum.
//   - A key's first holder, and with PerKey its first holder after a pause.
//   - The first of two workers that fail together, if the plan passes a key from the first to the
//     second.
package moves

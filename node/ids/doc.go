// Package ids hands out positive 64-bit integers that are unique in the cluster.
//
// A [Generator] reserves a block of IDs with one write and then serves them from memory. The IDs of
// one Generator increase. IDs of different Generators interleave, so they do not order events;
// fencing tokens do. The rest of a block is lost when its process ends, which leaves gaps.
//
// Uniqueness depends on no clock, session or lease. A partitioned node can safely use up its block.
//
// A sequence is one counter in Node.Shard(name), with the key "oarlock/ids/" + name. It starts above
// node.Shard.Base, which is the date of the bootstrap in microseconds. A cluster that replaces a lost
// one therefore repeats no ID, if the sequence has reserved less than a million IDs per second on average.
//
// In a restored cluster, sequences jump above node.Restoration.Base, which exceeds the IDs that were
// reserved after the backup. IDs repeat if the counter is deleted, or is restored with [Options.NoJump]
// or from above that base. Set [Options.Min] above the largest ID that may have been reserved before
// using such a sequence again.
package ids

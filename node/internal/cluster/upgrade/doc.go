// Package upgrade delays each format after base.LastImmediateFormat, so that an upgrade can be rolled
// back. The wait ends once all nodes with replicas have supported the format for 72 hours, or when an
// operator finishes the upgrade.
//
// During the wait, nodes gossip only the old format, as if they had Config.MaxFormat. Older binaries
// therefore join, get replicas and become ready as usual. The owner of the system shard ends the wait
// with one entry, which raises that shard. Its replicas then gossip the new format, the other nodes
// follow them (see topology.Cluster.FinishedFormat), and the owners raise the other shards.
//
// A report is what one process says about its binary and about the earlier starts in its directory.
// Each replica of the system shard collects the reports in a survey. The shard's owner turns its
// survey into a timer for each format, and stores the timers in one record. The Service runs both.
//
// Every doubt lengthens the wait: time counts only within an ownership, and the raise needs a fresh
// report from every node with replicas. A binary without a pending format runs and writes nothing.
//
// The start of an older binary goes unnoticed only if its directory is never used again, and no node
// that saw the start owns the system shard during the wait. A recovery of that shard or a restore
// begins the wait again.
package upgrade

// Package crdt provides a [Counter] and a [Set] that every node can read and write at any time, even
// without a quorum. They are conflict-free replicated data types: each node has a copy in memory,
// and the copies converge when the nodes can reach each other.
//
// Everything in them expires. Keep lasting data, and data on which nodes must agree, in records.
//
// # Contract
//
// Reads and writes are local, never wait for the network, and are safe for concurrent use. A node
// sees its own writes at once, and those of other nodes usually within a second.
//
// Only the nodes that have opened a value store it, and it lives as long as any of them does. A
// value is empty when it is opened, and fills from its peers; Sync waits for that. A crash loses
// only the writes that no peer has received. Close and [node.Node.Shutdown] send those first.
//
// Values converge soon after a partition heals. If only clients that are ephemeral or have no directory
// have opened a value, it converges once gossip has reconnected them.
//
// A write keeps the lifetime of the node that made it, so nodes with different lifetimes still read
// the same. Lifetimes are measured on monotonic clocks, and the date plays no part.
//
// Open a value once on each node, and share it. Call Sync before you report readiness or remove an
// element. A restart counts nothing twice, and a node that returns from a partition does not bring
// removed elements back. Backups do not contain the values. On a machine that was suspended, the
// writes of the first minute after resuming may expire early.
//
// A counter is not a gauge, because negative amounts expire too. After +1 and a later -1, the sum is
// -1 for a while.
//
// # Costs
//
// An entry needs about 120 bytes, and a key about 100 more than its length. [Options.MaxEntries] says
// what counts as an entry. A key of a counter to which 10 nodes add constantly has 610 entries. A
// removed entry and its tombstone stay until the add would have expired. A node counts as a new node
// after each restart.
//
// A node sends its writes directly to each node that has opened the value, in up to about 100
// requests a second for each value. Prefer one value with many keys to many values.
package crdt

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
// A write keeps the lifetime of the node that made it, so nodes with different lifetimes still read
// the same. Lifetimes are measured on monotonic clocks, and the date plays no part.
//
// See docs/crdt.md for limits and costs.
package crdt

// Package owner runs the writes and leases of a keyspace on the owner of its shard.
//
// The conditions of a shard's transaction cannot detect a key that enters a range, so one node has
// to decide. Every node has a [Service], whose methods call that node. There, a coordinator latches
// what a request reads and writes, evaluates the request, and commits the changes under the
// ownership's guard. It keeps the latches until it knows the outcome, even if the client has left.
//
// A coordinator lasts for at most one ownership. Its leaseTable has the deadlines of the leases and
// their keys, in memory only. The next coordinator rebuilds the table from the records, gives each
// lease its full TTL, and finishes the deletions that take several revisions.
package owner

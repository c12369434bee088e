// Package registry tells dragonboat which node runs a replica.
//
// Raft membership holds node UUIDs, not addresses. Resolve gives dragonboat a target that names the
// replica's node by UUID, and the connection to use. The Raft transport looks up the address each
// time it dials, so a node can return at any address without a membership change.
//
// The registry has two sources. Dragonboat calls Add with what a replica's log says, which is
// authoritative. Replica IDs are never reused, so the first answer is final. Learn is called for
// incoming messages, because a replica that has just joined has no log yet and must know where to
// send its replies. A log's answer replaces a learned entry, and a learned entry never replaces
// anything.
//
// The package knows nothing of addresses or gossip.
package registry

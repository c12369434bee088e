// Package raftnet implements dragonboat's transport on transport.Transport. It carries Raft
// messages and snapshots between nodes, and leaves encryption to the underlying transport.
//
// A target is a node UUID with a shard and a replica; see registry.Registry.Resolve. The node's
// address is looked up at every dial and watched afterwards. A node may therefore move at any time,
// and the connection redials by itself.
//
// # Messages
//
// All shards share one connection to a node, except for replicas that are far behind, which share a
// second one. On an idle connection, heartbeats wait a millisecond to be batched, so that the peer
// wakes less often. An acknowledgement that only repeats the previous one waits for the next
// message.
//
// Raft resends lost messages, so a send either writes or drops them and never fails. An error would
// trip dragonboat's circuit breaker, which would refuse the target for up to 750 ms after it is
// back. A broken connection is redialled in the background, with a backoff from 20 ms to 500 ms. A
// send blocks while the peer accepts bytes, and for at most two seconds without progress. A ping
// every second detects a vanished peer after 3 s, without waiting for TCP.
//
// # Durability
//
// The log syncs entries in the background. The transport holds each acknowledgement, outgoing or
// incoming, until the local log is durable up to its index. Committed writes survive a power failure
// only because of this; see docs/internals/storage.md.
//
// # Contact with leaders
//
// The transport notes when each replica last received anything from a leader, and a granted vote
// carries the time since then in a field that dragonboat leaves unused. A new leader shortens its
// wait for the old lease by that time, so safety depends on it; see owner.WaitFrom. The transport
// also notes which nodes refuse connections, which may start an election and proves nothing.
//
// A RollCall replaces the heartbeats of idle groups, and counts as a contact too. It uses the same
// connections as heartbeats, so a fault of the network affects both alike.
//
// # Snapshots
//
// Each snapshot has its own connection. The receiver acknowledges each chunk after accepting it, so
// success of the last chunk means that the snapshot has arrived. Errors are returned, and
// dragonboat sends the snapshot again. The received part of an interrupted snapshot is deleted at
// once.
//
// # Identity
//
// A connection begins with a hello that names the cluster, the sending node and process, and the
// intended receiver. The receiver checks the hello and answers. As a result:
//
//   - A foreign cluster is refused, and both sides log the reason.
//   - Messages never reach another node that has reused an address.
//   - A process that runs in a copy of a node's directory is told to stop. Config.Admit knows the
//     right process.
//   - Data on the old connections of a replaced process is rejected.
//   - A message is attributed to its connection's node, whatever the message claims.
//
// # Invalid input
//
// Sizes are checked before anything is allocated. Data that cannot be decoded closes its connection
// and logs one line. So do messages that would make dragonboat panic: those without a receiver, or
// of a type that is never sent. A panic in dragonboat's handlers, such as for a full disk while a
// snapshot arrives, closes the connection and does not end the process.
package raftnet

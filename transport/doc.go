// Package transport moves bytes between the processes of a cluster. It knows nothing about Raft or
// gossip.
//
// This package implements package node. Any release may change it. Applications use package
// node.
//
// One address carries all traffic: a TCP port and the UDP port with the same number. Each TCP
// connection begins with a six-byte header that holds a magic number, a version and the
// connection's Proto. The accepting side hands the connection to the caller of Accept for that
// Proto. Packets are datagrams, which only gossip uses.
//
// Listen creates the real transport on sockets. Package memnet provides an in-memory transport with
// fault injection for tests. Both pass the suite in package transporttest. Package rpc builds calls
// on top.
//
// # Contract
//
// Ordering: a connection preserves the order of its bytes. There is no ordering between connections
// or between packets.
//
// Blocking: Accept blocks, and so does Dial within its context. Both return when the transport is
// closed. Reads and writes block and honor deadlines as net.Conn specifies. A slow reader of
// packets loses packets.
//
// Failure: a broken connection reports an error on its next use, or never if the network silently
// drops its bytes. Callers must bound their waits with deadlines or their own traffic. No input
// from the network makes the process panic, exit, or allocate unbounded memory. Close frees the
// address immediately.
//
// The transport itself does not authenticate peers. Package secure wraps it in mutual TLS and seals
// its packets.
package transport

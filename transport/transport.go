package transport

import (
	"context"
	"net"
	"time"
)

// A Proto names one of the protocols that share a node's address. It is the last byte of the header
// at the start of each connection.
type Proto byte

// The protocols of one port.
const (
	Raft     Proto = 1 // Raft messages, framed
	RPC      Proto = 2 // calls between nodes, framed and pipelined
	Gossip   Proto = 3 // memberlist's streams
	Snapshot Proto = 4 // Raft snapshots, which are large and get their own connections
	HTTP     Proto = 5 // forwarded HTTP requests
)

// MaxPacket is the size limit of a gossip packet in bytes. It corresponds to the largest UDP
// datagram.
const MaxPacket = 64 << 10

// A Packet is one gossip datagram.
type Packet struct {
	Data []byte    // owned by the receiver
	From string    // host:port of the sender
	At   time.Time // when it was read
}

// A Transport moves bytes between processes. One address carries both packets and streams, which
// are distinguished by Proto. A Transport is safe for concurrent use. Listen creates one on TCP and
// UDP, and package memnet creates one in memory.
type Transport interface {
	// Addr returns the host:port at which peers reach this transport, with the actual port in place
	// of port 0.
	Addr() string
	// Accept waits for the next connection of protocol p. It returns net.ErrClosed once the
	// transport is closed. Each protocol has a small backlog of unaccepted connections, and further
	// connections are closed.
	Accept(p Proto) (net.Conn, error)
	// Dial opens a connection of protocol p to addr. It returns when the connection is usable, or when ctx ends.
	Dial(ctx context.Context, p Proto, addr string) (net.Conn, error)
	// Packets delivers incoming datagrams. The channel is closed when the transport is closed. A
	// slow reader loses packets and never blocks the transport.
	Packets() <-chan Packet
	// WriteTo sends one datagram of at most MaxPacket bytes. A nil error does not mean that the
	// datagram arrived. WriteTo does not retain b.
	WriteTo(b []byte, addr string) error
	// Close closes the listeners, all connections accepted or dialled through the transport, and the packet
	// channel, and waits for the transport's goroutines. It is idempotent.
	Close() error
}

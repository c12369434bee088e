package transport

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// A udpSocket is the UDP side of a transport. Only packetLoop sends on packets.
type udpSocket struct {
	conn    *net.UDPConn // nil in some tests
	packets chan Packet
	dns     dnsCache
}

// packetLoop reads datagrams into one buffer and delivers a copy of each.
func (t *TCP) packetLoop() {
	buf := make([]byte, MaxPacket)
	var backoff time.Duration
	for {
		n, from, err := t.udp.conn.ReadFromUDPAddrPort(buf)
		if t.ctx.Err() != nil {
			return
		}
		if err != nil {
			if backoff == 0 {
				t.log.Warn("cannot read packets, trying again", "err", err)
			}
			backoff = min(max(2*backoff, minBackoff), maxBackoff)
			t.sleep(backoff)
			continue
		}
		backoff = 0
		from = netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
		select {
		case t.udp.packets <- Packet{Data: bytes.Clone(buf[:n]), From: from.String(), At: time.Now()}:
		default:
			t.stats.dropped.Add(1)
		}
	}
}

// Packets delivers incoming datagrams, which the receiver owns. Close closes the channel. While the
// reader is 1,024 packets behind, new packets are dropped and counted in Stats.
func (t *TCP) Packets() <-chan Packet { return t.udp.packets }

// WriteTo sends b to addr and does not retain b. b must be at most MaxPacket bytes and fit in a UDP
// datagram. WriteTo returns net.ErrClosed after Close, and any error that the system reports. A nil
// error does not mean that the packet arrived.
//
// A host name is resolved again in the background every few seconds. Only the first packet to a
// name waits, for at most 200 ms, and it is lost if the name is not resolved by then.
func (t *TCP) WriteTo(b []byte, addr string) error {
	if t.ctx.Err() != nil {
		return t.errClosed("write a packet")
	}
	to, err := t.udp.dns.resolve(t.ctx, addr)
	if err != nil {
		return fmt.Errorf("transport: write a packet to %s: %w", addr, err)
	}
	if _, err := t.udp.conn.WriteToUDPAddrPort(b, to); err != nil {
		return fmt.Errorf("transport: write a packet to %s: %w", addr, err)
	}
	return nil
}

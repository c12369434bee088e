package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/transport"
)

// sessionTimeout bounds the dial that establishes a session. It is short, because packets to a peer
// whose link has just healed wait for the dial to be repeated.
const sessionTimeout = handshakeTimeout

// Packets delivers the authentic packets that arrive. From is the sender's advertised address. The
// channel is closed by Close, and a slow reader loses packets.
func (t *Transport) Packets() <-chan transport.Packet { return t.packets }

// WriteTo seals b and sends it to addr. It does not wait for the network and does not keep b, which
// may have transport.MaxPacket less PacketOverhead bytes. Until a session with addr is established
// a few packets are queued, and they are lost if that fails.
func (t *Transport) WriteTo(b []byte, addr string) error {
	if t.ctx.Err() != nil {
		return t.errClosed("write a packet")
	}
	if limit := transport.MaxPacket - PacketOverhead; len(b) > limit {
		return fmt.Errorf("secure: write a packet to %s: it has %d bytes, at most %d fit", addr, len(b), limit)
	}
	d := t.sessions.route(addr, b)
	if d.dial {
		t.tasks.run(func() { t.establish(addr) }) // stops after sessionTimeout, or with Close
	}
	return t.send(d, b, addr)
}

func (t *Transport) send(d decision, b []byte, addr string) error {
	switch {
	case d.session != nil:
		return t.inner.WriteTo(d.session.seal(b), addr)
	case d.plaintext:
		return t.inner.WriteTo(b, addr)
	}
	return nil
}

// establish dials addr for a session, and sends the packets that wait for one.
func (t *Transport) establish(addr string) {
	ctx, cancel := context.WithTimeout(t.ctx, sessionTimeout)
	defer cancel()
	stream, socket, peer, err := t.dial(ctx, sessionProto, addr)
	d := decision{plaintext: t.fallsBack(err)}
	if err == nil {
		d.session, err = t.openSession(stream, peer, true)
		if err != nil {
			t.warn("cannot send packets to a peer", addr, "session", err)
		}
		socket.Close()
	}
	for _, b := range t.sessions.dialled(addr, d.session, d.plaintext) {
		_ = t.send(d, b, addr) // packets may be lost
	}
}

// openSession derives a session from an authenticated connection, and begins to accept its packets.
func (t *Transport) openSession(stream *tls.Conn, peer identity, dialled bool) (*session, error) {
	s, err := newSession(stream, t.self, peer, dialled)
	if err != nil {
		return nil, err
	}
	if err := t.sessions.add(s); err != nil {
		return nil, err
	}
	return s, nil
}

// packetLoop opens what arrives, until the wrapped transport is closed.
func (t *Transport) packetLoop() {
	for p := range t.inner.Packets() {
		opened, err := t.openPacket(p)
		if err != nil {
			t.refusePacket(p.From, err)
			continue
		}
		select {
		case t.packets <- opened:
		default:
			t.count.droppedPackets.Add(1)
		}
	}
}

var errNoSession = errors.New("the packet belongs to no session of this process")

func (t *Transport) openPacket(p transport.Packet) (transport.Packet, error) {
	id, sealed := sealedKeyID(p.Data)
	switch {
	case !sealed && t.allowPlaintext:
		return p, nil
	case !sealed:
		return transport.Packet{}, errPlaintext
	}
	s := t.sessions.find(id)
	if s == nil {
		return transport.Packet{}, errNoSession
	}
	plain, err := s.open(p.Data)
	if err != nil {
		return transport.Packet{}, err
	}
	t.sessions.confirm(s)
	return transport.Packet{Data: plain, From: s.peer.addr, At: p.At}, nil
}

// refusePacket counts a refused packet. Two causes are normal and not logged: peers use their old
// session for a moment after this process has restarted, and networks duplicate packets.
func (t *Transport) refusePacket(from string, err error) {
	t.count.refusedPackets.Add(1)
	if !errors.Is(err, errNoSession) && !errors.Is(err, errReplayed) {
		t.warn("refused a packet", from, "packet", err)
	}
}

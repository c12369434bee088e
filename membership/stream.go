package membership

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
)

// A stream is a gossip connection. It carries one message in each direction, and its reader gets
// that message only after it has passed the screen.
type stream struct {
	net.Conn
	wire     *wire
	accepted bool
	head     []byte    // belongs to the writer: the addressee, until it is sent
	message  io.Reader // belongs to the reader: nil until the message has arrived
}

// Write sends one whole message, which is how memberlist writes.
func (s *stream) Write(b []byte) (int, error) {
	out := s.wire.keys.sealStream(s.head, b)
	s.head = nil
	if _, err := s.Conn.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Read fails if the message is malformed, too long, or meant for another cluster.
func (s *stream) Read(b []byte) (int, error) {
	if s.message == nil {
		s.message = bytes.NewReader(nil)
		raw, err := s.receive()
		if errors.Is(err, errBadGossip) || errors.Is(err, errClusterName) {
			s.wire.table.refused(s.RemoteAddr().String(), err)
		}
		if err != nil {
			return 0, err
		}
		s.message = bytes.NewReader(raw)
	}
	return s.message.Read(b)
}

func (s *stream) receive() ([]byte, error) {
	limited := &io.LimitedReader{R: s.Conn, N: maxStreamBytes}
	m, err := s.screen(bufio.NewReader(limited))
	switch {
	case err != nil && limited.N == 0:
		return nil, errTooLong
	case err != nil:
		return nil, err
	}
	name := s.wire.table.clusterName()
	if err := name.refusedBy(m.refusal); err != nil {
		return nil, err
	}
	if err := s.wire.table.vetExchange(m.records); err != nil {
		if s.accepted {
			_, _ = s.Write(errorMessage(name.refusal())) // the peer logs it, if it still listens
		}
		return nil, err
	}
	return m.raw, nil
}

func (s *stream) screen(r io.Reader) (streamMessage, error) {
	if s.accepted {
		var to [addressee]byte
		if _, err := io.ReadFull(r, to[:]); err != nil {
			return streamMessage{}, err
		}
		if !s.wire.meant(to) {
			return streamMessage{}, errNotMeant
		}
	}
	r, err := s.wire.keys.openStream(r)
	if err != nil {
		return streamMessage{}, err
	}
	return screenStream(r)
}

// Close closes the connection.
func (s *stream) Close() error {
	s.wire.untrack(s)
	return s.Conn.Close()
}

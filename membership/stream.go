package membership

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"time"
)

// A stream is a gossip connection. It carries one message in each direction, and its reader gets
// that message only after it has been validated.
type stream struct {
	net.Conn
	transport *gossipTransport
	accepted  bool
	recipient []byte    // used by Write only: the prefix of the stream, until it is sent
	message   io.Reader // used by Read only: nil until the message has arrived
}

// Write sends one whole message, which is how memberlist writes.
func (s *stream) Write(b []byte) (int, error) {
	out := slices.Concat(s.recipient, b)
	s.recipient = nil
	if _, err := s.Conn.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Read fails if the message is malformed, too long, or meant for another cluster.
func (s *stream) Read(b []byte) (int, error) {
	if s.message == nil {
		s.message = bytes.NewReader(nil)
		m, err := s.receive()
		if errors.Is(err, errBadGossip) || errors.Is(err, errClusterName) {
			s.transport.table.onRefused(s.RemoteAddr().String(), err)
		}
		if err != nil {
			return 0, err
		}
		s.message = bytes.NewReader(m.raw)
	}
	return s.message.Read(b)
}

func (s *stream) receive() (streamMessage, error) {
	limited := &io.LimitedReader{R: s.Conn, N: maxStreamBytes}
	m, err := s.readMessage(bufio.NewReader(limited))
	switch {
	case err != nil && limited.N == 0:
		return streamMessage{}, errTooLong
	case err != nil:
		return streamMessage{}, err
	}
	name := s.transport.table.clusterName()
	if err := name.parseRefusal(m.refusal); err != nil {
		return streamMessage{}, err
	}
	if err := s.transport.table.validateExchange(m.records); err != nil {
		if s.accepted {
			_, _ = s.Write(errorMessage(name.refusal())) // the peer logs it, if it still listens
		}
		return streamMessage{}, err
	}
	return m, nil
}

func (s *stream) readMessage(r io.Reader) (streamMessage, error) {
	if s.accepted {
		var to [recipientLen]byte
		if _, err := io.ReadFull(r, to[:]); err != nil {
			return streamMessage{}, err
		}
		if !s.transport.isRecipient(to) {
			return streamMessage{}, errWrongRecipient
		}
	}
	return readStreamMessage(r)
}

// SetDeadline sets the deadline, which is later in a large cluster.
func (s *stream) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(s.transport.tuning().grace)
	}
	return s.Conn.SetDeadline(t)
}

// Close closes the connection.
func (s *stream) Close() error {
	s.transport.untrack(s)
	return s.Conn.Close()
}

package inflight

import (
	"encoding/binary"
	"net/http"
)

// The parts of RFC 6455, section 5.2, that are needed to find the ends of frames.
const (
	opcodeBits  = 0x0f
	opcodeClose = 0x08
	maskBit     = 0x80
	length16    = 126
	length64    = 127

	// goingAway is a close frame with status 1001.
	goingAway = "\x88\x02\x03\xe9"
)

// switching is how the response that accepts a WebSocket begins.
const switching = "HTTP/1.1 101"

type scanState int

const (
	inStatus   scanState = iota // of the HTTP response
	inResponse                  // before the empty line that ends the HTTP response
	inHeader                    // of a frame
	inPayload
	opaque // no frame may be inserted, because this is no WebSocket or it has been closed
)

// A frameScanner follows what a server writes to a WebSocket.
type frameScanner struct {
	state   scanState
	seen    []byte // of the status or the frame's header
	column  int    // in the line of the HTTP response
	payload uint64 // the bytes that are left
}

// newFrameScanner takes the status that was written before the hijack, or 0.
func newFrameScanner(status int) *frameScanner {
	switch status {
	case 0:
		return &frameScanner{state: inStatus}
	case http.StatusSwitchingProtocols:
		return &frameScanner{state: inHeader}
	}
	return &frameScanner{state: opaque}
}

func (s *frameScanner) atBoundary() bool { return s.state == inHeader && len(s.seen) == 0 }

// scan consumes p up to the next boundary between frames, and returns the number of bytes.
func (s *frameScanner) scan(p []byte) (n int) {
	for n < len(p) && (n == 0 || !s.atBoundary()) {
		size := 1
		switch s.state {
		case inStatus:
			s.scanStatus(p[n])
		case inResponse:
			s.scanResponse(p[n])
		case inHeader:
			s.scanHeader(p[n])
		case inPayload:
			size = int(min(s.payload, uint64(len(p)-n)))
			s.expectPayload(s.payload - uint64(size))
		case opaque:
			return len(p)
		}
		n += size
	}
	return n
}

func (s *frameScanner) scanStatus(b byte) {
	s.seen = append(s.seen, b)
	switch {
	case b != switching[len(s.seen)-1]:
		s.state = opaque
	case len(s.seen) == len(switching):
		s.state, s.column = inResponse, len(switching)
	}
}

func (s *frameScanner) scanResponse(b byte) {
	switch {
	case b == '\n' && s.column == 0:
		s.expectPayload(0)
	case b == '\n':
		s.column = 0
	case b != '\r':
		s.column++
	}
}

func (s *frameScanner) scanHeader(b byte) {
	s.seen = append(s.seen, b)
	if len(s.seen) < 2 {
		return
	}
	switch length, extended := s.seen[1], s.seen[2:]; {
	case s.seen[0]&opcodeBits == opcodeClose, length&maskBit != 0: // A server must not mask its frames.
		s.state = opaque
	case length < length16:
		s.expectPayload(uint64(length))
	case length == length16 && len(extended) == 2:
		s.expectPayload(uint64(binary.BigEndian.Uint16(extended)))
	case length == length64 && len(extended) == 8:
		s.expectPayload(binary.BigEndian.Uint64(extended))
	}
}

func (s *frameScanner) expectPayload(size uint64) {
	s.state, s.seen, s.payload = inPayload, s.seen[:0], size
	if size == 0 {
		s.state = inHeader
	}
}

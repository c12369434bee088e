package membership

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// memberlist allocates whatever a message announces, and decompresses up to 40 MiB from a few
// bytes. Every message is therefore validated first. It passes only if it has a type that members
// send, and if everything that it announces is bounded and has arrived.

// The message types of memberlist's wire format.
const (
	msgPing         = 0
	msgIndirectPing = 1
	msgAck          = 2
	msgSuspect      = 3
	msgAlive        = 4
	msgDead         = 5
	msgPushPull     = 6
	msgCompound     = 7
	msgNack         = 11
	msgChecksum     = 12
	msgError        = 13
)

// stateDead is the first of the states in a full exchange in which a member is down.
const stateDead = 2

const (
	maxFieldBytes      = 2 * maxRecord  // of one string
	maxExchangeMembers = 2 * maxMembers // members in a full exchange, which also lists dead ones
	maxUserState       = 64 << 10       // bytes of leave records in a full exchange
)

// errBadGossip reports a message that failed validation.
var errBadGossip = errors.New("malformed gossip")

func withoutChecksum(packet []byte) []byte {
	if len(packet) >= 5 && packet[0] == msgChecksum {
		return packet[5:]
	}
	return packet
}

// validatePacket returns an error unless memberlist may be given the packet.
func validatePacket(b []byte) error {
	b = withoutChecksum(b)
	if len(b) == 0 || b[0] != msgCompound {
		return validatePacketPart(b)
	}
	if len(b) < 2 || len(b) < 2+2*int(b[1]) {
		return fmt.Errorf("%w: truncated compound message", errBadGossip)
	}
	lengths, parts := b[2:2+2*int(b[1])], b[2+2*int(b[1]):]
	for length := range slices.Chunk(lengths, 2) {
		n := int(binary.BigEndian.Uint16(length))
		if n > len(parts) {
			return fmt.Errorf("%w: truncated compound message", errBadGossip)
		}
		if err := validatePacketPart(parts[:n]); err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

func validatePacketPart(b []byte) error {
	s := scanner{buf: b}
	switch kind := s.uint(1); kind {
	case msgPing, msgIndirectPing, msgAck, msgNack, msgSuspect, msgAlive, msgDead:
		s.fields(func(string, scalar) {})
	default:
		s.fail("packet of type %d", kind)
	}
	return s.err
}

// A streamMessage is the one message that a stream carries in each direction.
type streamMessage struct {
	raw     []byte
	records [][]byte // of a full exchange
	down    []bool   // for each record, whether the sender counts the member as dead or gone
	refusal string   // of an error message
}

// readStreamMessage reads one message. It returns errBadGossip, or the error of r.
func readStreamMessage(r io.Reader) (streamMessage, error) {
	var m streamMessage
	s := scanner{more: r}
	switch kind := s.uint(1); kind {
	case msgPing, msgAck:
		s.fields(func(string, scalar) {})
	case msgError:
		s.fields(func(_ string, v scalar) { m.refusal = string(v.bytes) })
	case msgPushPull:
		m.records, m.down = s.exchange()
	default:
		s.fail("stream of type %d", kind)
	}
	m.raw = s.buf
	return m, s.err
}

// A scanner walks the subset of MessagePack that memberlist's messages use: maps from names to
// scalars. After the first error its methods return zero values.
type scanner struct {
	buf  []byte
	pos  int
	more io.Reader // extends buf; nil for a packet
	err  error
}

// A scalar is an integer or a string. Negative integers appear as large ones.
type scalar struct {
	number uint64
	bytes  []byte
}

// exchange scans a full exchange, and returns the records in it and which of them are down.
func (s *scanner) exchange() (records [][]byte, down []bool) {
	var members, userState uint64
	s.fields(func(name string, v scalar) {
		switch name {
		case "Nodes":
			members = s.bounded(name, v.number, maxExchangeMembers)
		case "UserStateLen":
			userState = s.bounded(name, v.number, maxUserState)
		}
	})
	for ; members > 0 && s.err == nil; members-- {
		var record []byte
		var state uint64
		s.fields(func(name string, v scalar) {
			switch name {
			case "Meta":
				record = v.bytes
			case "State":
				state = v.number
			}
		})
		down = append(down, state >= stateDead)
		records = append(records, slices.Clone(record)) // an alias would retain each outgrown buffer
	}
	s.next(userState)
	return records, down
}

// fields scans a map and calls visit for each entry.
func (s *scanner) fields(visit func(name string, v scalar)) {
	head := s.uint(1)
	if head&0xf0 != 0x80 { // a map of at most 15 entries
		s.fail("0x%02x where a map should be", head)
	}
	for n := head & 0x0f; n > 0 && s.err == nil; n-- {
		name := string(s.scalar().bytes)
		v := s.scalar()
		if s.err == nil {
			visit(name, v)
		}
	}
}

func (s *scanner) scalar() scalar {
	switch head := s.uint(1); {
	case head < 0x80:
		return scalar{number: head}
	case head >= 0xa0 && head <= 0xbf:
		return scalar{bytes: s.next(head & 0x1f)}
	case head == 0xda: // a string after two bytes of length
		return scalar{bytes: s.next(s.bounded("string length", s.uint(2), maxFieldBytes))}
	case head == 0xc0, head == 0xc2, head == 0xc3: // nil, false, true
		return scalar{}
	case head >= 0xcc && head <= 0xd3: // unsigned and signed integers of 1, 2, 4 and 8 bytes
		return scalar{number: s.uint(1 << ((head - 0xcc) % 4))}
	default:
		s.fail("value of type 0x%02x", head)
		return scalar{}
	}
}

func (s *scanner) bounded(what string, n, limit uint64) uint64 {
	if n > limit {
		s.fail("%s is %d, at most %d", what, n, limit)
		return 0
	}
	return n
}

// uint scans a big-endian integer of size bytes.
func (s *scanner) uint(size uint64) (n uint64) {
	for _, b := range s.next(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// next returns the next n bytes. The caller has bounded n.
func (s *scanner) next(n uint64) []byte {
	end := s.pos + int(n)
	switch {
	case s.err != nil:
	case end <= len(s.buf):
	case s.more == nil:
		s.fail("truncated message")
	default:
		s.buf = slices.Grow(s.buf, int(n))[:end]
		_, s.err = io.ReadFull(s.more, s.buf[s.pos:])
	}
	if s.err != nil {
		return nil
	}
	b := s.buf[s.pos:end]
	s.pos = end
	return b
}

func (s *scanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("%w: %s", errBadGossip, fmt.Sprintf(format, args...))
	}
}

// errorMessage encodes text as the message with which memberlist refuses a stream.
func errorMessage(text string) []byte {
	b := append([]byte{msgError, 0x81, 0xa5}, "Error"...)
	b = binary.BigEndian.AppendUint16(append(b, 0xda), uint16(len(text)))
	return append(b, text...)
}

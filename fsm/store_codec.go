package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
)

// The first byte of each stored value identifies its layout. A new layout of a record gets a new
// number, and is written only after the cluster has been raised to the version that knows it. The
// encodings do not use protobuf, because replicas compare hashes of the stored bytes and protobuf
// promises no canonical form.
//
// The long layout is for counters, config records and results that use a rare field. All others
// must use the short layout, so that equal state has equal bytes.
const (
	layoutShort = 1
	layoutLong  = 2

	layoutBatch = 3 // several results; see resultBatch

	// From format 2 on, counters and config records may have further fields. These come first, and
	// one of the first two layouts follows them.
	layoutExtended = 4
)

// A reader decodes a stored value. The first error is sticky, and finish reports it.
type reader struct {
	b       []byte
	corrupt bool
}

func newReader(b []byte) *reader {
	r := &reader{b: b}
	if r.byte() != layoutShort {
		r.corrupt = true
	}
	return r
}

// longLayout reads a layout byte and reports whether the long layout follows.
func (r *reader) longLayout() bool {
	l := r.byte()
	r.corrupt = r.corrupt || l != layoutShort && l != layoutLong
	return l == layoutLong
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.corrupt = true
		return 0
	}
	c := r.b[0]
	r.b = r.b[1:]
	return c
}

func (r *reader) flag() bool {
	c := r.byte()
	r.corrupt = r.corrupt || c > 1
	return c == 1
}

// uint accepts only the shortest encoding. Equal state must have equal bytes, or the hashes of
// replicas would differ.
func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 || n > 1 && r.b[n-1] == 0 {
		r.corrupt = true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// int reads what binary.AppendVarint wrote.
func (r *reader) int() int64 {
	u := r.uint()
	return int64(u>>1) ^ -int64(u&1)
}

func (r *reader) uint32() uint32 {
	u := r.uint()
	r.corrupt = r.corrupt || u > math.MaxUint32
	return uint32(u)
}

// extendedLayout consumes the layout byte if it is the extended one, and reports whether it was.
func (r *reader) extendedLayout() bool {
	if len(r.b) == 0 || r.b[0] != layoutExtended {
		return false
	}
	r.b = r.b[1:]
	return true
}

// revision rejects values that no counter can have reached.
func (r *reader) revision() Revision {
	u := r.uint()
	r.corrupt = r.corrupt || u > math.MaxInt64
	return Revision(u)
}

// bytes returns a copy, nil if it is empty.
func (r *reader) bytes(limit int) []byte { return append([]byte(nil), r.peekBytes(limit)...) }

// peekBytes is like bytes, but the result points into the input.
func (r *reader) peekBytes(limit int) []byte {
	n := r.uint()
	if r.corrupt || n > uint64(limit) || n > uint64(len(r.b)) {
		r.corrupt = true
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) duration(limit time.Duration) time.Duration {
	d := r.uint()
	if d > uint64(limit) {
		r.corrupt = true
		return 0
	}
	return time.Duration(d)
}

func (r *reader) finish(what string) error {
	if r.corrupt || len(r.b) > 0 {
		return fmt.Errorf("%w: %s", ErrCorrupt, what)
	}
	return nil
}

func appendBytes[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func appendFlag(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendClaim(b []byte, c Claim) []byte {
	b = binary.AppendUvarint(append(b, layoutShort), uint64(c.Token))
	b = appendBytes(b, c.Node)
	b = binary.AppendUvarint(b, c.Incarnation)
	b = binary.AppendUvarint(b, c.Term)
	b = binary.AppendUvarint(b, uint64(c.Lease))
	return appendFlag(b, c.Released)
}

func decodeClaim(b []byte) (Claim, error) {
	r := newReader(b)
	c := Claim{Token: Token(r.uint()), Node: string(r.bytes(MaxNode)), Incarnation: r.uint(), Term: r.uint()}
	c.Lease, c.Released = r.duration(maxLease), r.flag()
	return c, r.finish("claim")
}

// appendCounters appends the long layout if there is any history, and extends it while deletions
// are unfinished.
func appendCounters(b []byte, c counters) []byte {
	if c.needSweep() {
		b = binary.AppendUvarint(append(b, layoutExtended), uint64(c.unswept.rev))
		b = binary.AppendUvarint(b, uint64(c.unswept.n))
		b = binary.AppendUvarint(b, uint64(c.cleanups))
	}
	history := c.oldest <= c.revision
	if history {
		b = append(b, layoutLong)
	} else {
		b = append(b, layoutShort)
	}
	b = binary.AppendUvarint(b, uint64(c.version))
	b = binary.AppendUvarint(b, uint64(c.tokens))
	b = binary.AppendUvarint(b, uint64(c.revision))
	if history {
		b = binary.AppendUvarint(b, uint64(c.oldest))
	}
	return b
}

func decodeCounters(b []byte) (counters, error) {
	var c counters
	r := &reader{b: b}
	more := r.extendedLayout()
	if more {
		c.unswept, c.cleanups = historyPos{r.revision(), r.uint32()}, r.uint32()
	}
	history := r.longLayout()
	version := r.uint()
	r.corrupt = r.corrupt || version == 0 || version > 1<<31
	c.version, c.tokens, c.revision = uint32(version), Token(r.uint()), r.revision()
	c.oldest = c.revision + 1
	if history {
		c.oldest = r.revision()
		r.corrupt = r.corrupt || c.oldest == 0 || c.oldest > c.revision
	}
	if more {
		r.corrupt = r.corrupt || version < 2 || !c.needSweep() || c.unswept.rev >= c.oldest || c.unswept.rev == 0 && c.unswept.n != 0
	}
	return c, r.finish("counters")
}

func appendSession(b []byte, s *session) []byte {
	b = appendBytes(append(b, layoutShort), s.node)
	b = binary.AppendUvarint(b, s.incarnation)
	b = binary.AppendUvarint(b, uint64(s.ttl))
	b = append(b, s.nonce[:]...)
	b = binary.AppendUvarint(b, uint64(s.life.Heard))
	b = binary.AppendUvarint(b, uint64(s.life.Silence))
	b = binary.AppendUvarint(b, s.low)
	if s.keeper != keptByOwner {
		b = append(b, byte(s.keeper))
	}
	return b
}

func decodeSession(id Token, b []byte) (*session, error) {
	r := newReader(b)
	s := &session{id: id, node: string(r.bytes(MaxNode)), incarnation: r.uint(), ttl: r.duration(MaxTTL)}
	if len(r.b) >= NonceSize {
		r.b = r.b[copy(s.nonce[:], r.b):]
	} else {
		r.corrupt = true
	}
	s.life.Heard, s.life.Silence, s.low = Token(r.uint()), r.duration(SessionLimit(MaxTTL)), r.uint()
	if len(r.b) > 0 {
		s.keeper = keeper(r.byte())
		r.corrupt = r.corrupt || s.keeper != keptByVoters && s.keeper != recalled
	}
	return s, r.finish("session")
}

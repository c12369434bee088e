package backup

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// Version is the version of the file format that this package writes. It reads all up to this one.
const Version = 1

// ErrBad reports a file that is not a complete, intact backup in a known format.
var ErrBad = errors.New("bad backup")

const (
	magic = "oarlkbak"

	pageBytes = 256 << 10 // an items frame ends after the item that makes it this long
	maxFrame  = 2 << 20   // leaves room for the longest item, and for the items' own overhead
)

// The kinds of frames.
const (
	frameHeader = 'H'
	frameCopy   = 'C'
	frameItems  = 'I'
	frameDone   = 'D'
	frameEnd    = 'E'
)

// A position is a frame boundary, from which a frameReader can continue.
type position struct {
	offset int64
	sum    uint32
}

func (p *position) pass(b []byte) {
	p.offset += int64(len(b))
	p.sum = crc32.Update(p.sum, crc32.MakeTable(crc32.Castagnoli), b)
}

// A frameWriter writes a file. Its first error is sticky.
type frameWriter struct {
	w io.Writer
	position
	buf []byte
	err error
}

func (w *frameWriter) preamble() error {
	return w.seal(binary.BigEndian.AppendUint32([]byte(magic), Version))
}

func (w *frameWriter) frame(kind byte, payload []byte) error {
	w.buf = binary.BigEndian.AppendUint32(append(w.buf[:0], kind), uint32(len(payload)))
	w.buf = slices.Grow(w.buf, len(payload)+crc32.Size)
	return w.seal(append(w.buf, payload...))
}

func (w *frameWriter) json(kind byte, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.frame(kind, b)
}

// seal appends the checksum to b and writes both in one call.
func (w *frameWriter) seal(b []byte) error {
	if w.err != nil {
		return w.err
	}
	w.pass(b)
	w.offset += crc32.Size
	b = binary.BigEndian.AppendUint32(b, w.sum)
	n, err := w.w.Write(b)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	if err != nil {
		w.err = fmt.Errorf("write the backup: %w", err)
	}
	return w.err
}

// A frameReader reads a file. It allocates at most one frame, whatever the file claims.
type frameReader struct {
	r io.Reader
	position
	buf []byte
}

// preamble reads the start of the file and returns its version.
func (r *frameReader) preamble() (int, error) {
	b, err := r.read(len(magic))
	switch {
	case errors.Is(err, ErrBad) && r.offset == 0:
		return 0, fmt.Errorf("%w: the file is empty", ErrBad)
	case err != nil && !errors.Is(err, ErrBad):
		return 0, err
	case string(b) != magic[:len(b)]:
		return 0, fmt.Errorf("%w: the file is not an oarlock backup: if it is compressed or encrypted, undo that first", ErrBad)
	case err != nil:
		return 0, err
	}
	b, err = r.read(4)
	if err != nil {
		return 0, err
	}
	version := binary.BigEndian.Uint32(b)
	if err := r.check(0); err != nil {
		return 0, err
	}
	if version == 0 || version > Version {
		return 0, fmt.Errorf("%w: the file has version %d and this binary reads up to %d: use a newer binary", ErrBad, version, Version)
	}
	return int(version), nil
}

// frame returns the next frame. The payload is valid until the next call.
func (r *frameReader) frame() (kind byte, payload []byte, err error) {
	start := r.offset
	head, err := r.read(1 + 4)
	if err != nil {
		return 0, nil, err
	}
	kind, size := head[0], binary.BigEndian.Uint32(head[1:])
	if size > maxFrame {
		return 0, nil, fmt.Errorf("%w: the file is damaged: the frame at byte %d claims %d bytes", ErrBad, start, size)
	}
	payload, err = r.read(int(size))
	if err != nil {
		return 0, nil, err
	}
	return kind, payload, r.check(start)
}

// read returns the next n bytes, or fewer with an error. They are valid until the next call.
func (r *frameReader) read(n int) ([]byte, error) {
	r.buf = slices.Grow(r.buf[:0], n)[:n]
	n, err := io.ReadFull(r.r, r.buf)
	r.pass(r.buf[:n])
	return r.buf[:n], r.explain(err)
}

// check reads the checksum of the bytes since start.
func (r *frameReader) check(start int64) error {
	var b [crc32.Size]byte
	n, err := io.ReadFull(r.r, b[:])
	r.offset += int64(n)
	if err == nil && binary.BigEndian.Uint32(b[:]) != r.sum {
		return fmt.Errorf("%w: the file is damaged: bytes %d to %d do not match their checksum", ErrBad, start, r.offset)
	}
	return r.explain(err)
}

// end checks that nothing follows.
func (r *frameReader) end() error {
	n, err := io.ReadFull(r.r, make([]byte, 1))
	switch {
	case n > 0:
		return fmt.Errorf("%w: the file continues after the end of the backup at byte %d", ErrBad, r.offset)
	case errors.Is(err, io.EOF):
		return nil
	}
	return r.explain(err)
}

func (r *frameReader) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: the file is truncated: it ends after %d bytes, before the end of the backup", ErrBad, r.offset)
	}
	return fmt.Errorf("read the backup: %w", err)
}

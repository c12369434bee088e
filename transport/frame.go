package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
)

// FrameHeader is the size in bytes of the header before a frame's payload. The header holds the
// length and the checksum, each as four little-endian bytes. The checksum is CRC-32C over the
// length and the payload, so that a torn or shifted stream of zeros does not parse as valid empty
// frames.
const FrameHeader = 8

// frameStep is how much is allocated at a time for a payload that has been announced but has not
// arrived.
const frameStep = 1 << 20

// Errors of the frame helpers. After either error a stream is out of sync and must be closed.
var (
	// ErrFrameTooLarge means that a frame's announced or actual length exceeds the caller's limit.
	ErrFrameTooLarge = errors.New("transport: frame too large")
	// ErrFrameCorrupt means that a frame's checksum does not match its content.
	ErrFrameCorrupt = errors.New("transport: frame corrupt")
)

// BeginFrame appends room for a frame's header to dst. The caller notes len(dst) before the call,
// appends the payload to the result, and passes both to EndFrame. This lets the caller collect many
// frames in one buffer and send them in one write, without copying any payload.
func BeginFrame(dst []byte) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0)
}

// EndFrame fills in the header of the frame that BeginFrame began at offset start of b. The payload
// is everything after that header. If the payload is longer than limit, EndFrame returns
// ErrFrameTooLarge and leaves b unchanged; the caller should then truncate b to start.
func EndFrame(b []byte, start, limit int) error {
	payload := b[start+FrameHeader:]
	if len(payload) > limit || len(payload) > maxFrame {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrFrameTooLarge, len(payload), min(limit, maxFrame))
	}
	putFrameHeader(b[start:start+FrameHeader], payload)
	return nil
}

// AppendFrame appends payload to dst as one frame and returns the result. If payload is longer than
// limit, it returns dst unchanged and ErrFrameTooLarge. It retains neither dst nor payload.
func AppendFrame(dst, payload []byte, limit int) ([]byte, error) {
	start := len(dst)
	out := append(BeginFrame(dst), payload...)
	if err := EndFrame(out, start, limit); err != nil {
		return dst, err
	}
	return out, nil
}

// WriteFrame writes payload to w as one frame, in a single Write. If payload is longer than limit,
// it writes nothing and returns ErrFrameTooLarge. After any other error the peer may have a partial
// frame, so the stream must be closed. WriteFrame blocks as long as w does, and must not be called
// concurrently for the same w.
func WriteFrame(w io.Writer, payload []byte, limit int) error {
	b, err := AppendFrame(make([]byte, 0, FrameHeader+len(payload)), payload, limit)
	if err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}

// ReadFrame reads one frame from r and returns its payload. The payload is stored in buf if it
// fits, and otherwise in a new buffer. Pass the result, sliced to any length, as buf in the next
// call. The announced length is checked against limit before the payload is allocated, and memory
// grows only as bytes arrive, 1 MiB at a time.
//
// ReadFrame returns io.EOF only between frames, and io.ErrUnexpectedEOF inside a frame. It may also
// return ErrFrameTooLarge or ErrFrameCorrupt. After any error the stream must be closed.
func ReadFrame(r io.Reader, buf []byte, limit int) ([]byte, error) {
	buf = slices.Grow(buf[:0], FrameHeader)[:FrameHeader]
	if _, err := io.ReadFull(r, buf); err != nil {
		return buf, err
	}
	size := binary.LittleEndian.Uint32(buf)
	sum := binary.LittleEndian.Uint32(buf[4:])
	if uint64(size) > uint64(max(limit, 0)) {
		return buf, fmt.Errorf("%w: %d bytes announced, at most %d", ErrFrameTooLarge, size, limit)
	}
	buf, err := readIncrementally(r, buf[:0], int(size))
	if err != nil {
		return buf, err
	}
	if frameChecksum(buf) != sum {
		return buf, ErrFrameCorrupt
	}
	return buf, nil
}

// maxFrame is the longest payload that the length field can announce.
const maxFrame = min(math.MaxUint32, math.MaxInt)

// readIncrementally reads n bytes from r into buf[:0] and grows it only as they arrive.
func readIncrementally(r io.Reader, buf []byte, n int) ([]byte, error) {
	for len(buf) < n {
		have := len(buf)
		step := min(n-have, max(frameStep, cap(buf)-have))
		buf = slices.Grow(buf, step)[:have+step]
		if _, err := io.ReadFull(r, buf[have:]); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return buf[:have], err
		}
	}
	return buf, nil
}

func putFrameHeader(h, payload []byte) {
	binary.LittleEndian.PutUint32(h, uint32(len(payload)))
	binary.LittleEndian.PutUint32(h[4:], frameChecksum(payload))
}

// frameChecksum returns a frame's checksum, which covers the encoded length and then the payload.
func frameChecksum(payload []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli) // crc32 caches this table after the first call
	var size [4]byte
	binary.LittleEndian.PutUint32(size[:], uint32(len(payload)))
	return crc32.Update(crc32.Update(0, table, size[:]), table, payload)
}

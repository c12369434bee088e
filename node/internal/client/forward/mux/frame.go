package mux

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Limits on the parts of a Message.
const (
	MaxMeta = 8 << 20
	MaxData = 32 << 10
)

// A frame begins with its kind (1 byte), its stream (8), and the lengths of its meta (4) and its
// data (4), in big-endian order.
const headerSize = 17

// messageCost is what a message takes from the window beside its bytes. It bounds the memory of many
// tiny messages.
const messageCost = 96

var errProtocol = errors.New("the peer broke the protocol")

// The kinds are part of the protocol. A frame of an unknown kind is ignored.
type kind byte

const (
	kindOpen    kind = 1 // the first message of a stream
	kindMessage kind = 2
	kindLast    kind = 3 // a message that ends the stream
	kindReset   kind = 4 // ends the stream without a message
	kindCancel  kind = 5 // overtakes the unread messages, and leaves the stream open; the meta has a Reason
	kindCredit  kind = 6 // the meta has the number of further bytes that may be sent
	kindPing    kind = 7
	kindPong    kind = 8
	kindDrain   kind = 9
)

// A Message is a description and a part of a body. Either may be empty.
type Message struct {
	Meta, Data []byte
	Last       bool // the stream ends with this message
}

func (m Message) cost() int { return len(m.Meta) + len(m.Data) + messageCost }

type frame struct {
	Message
	kind   kind
	stream uint64
	pooled *[]byte // holds the message, or is nil
}

// bufferStep is the difference between the sizes of pooled buffers. A window counts the bytes of the
// messages, so it bounds the memory only if each message nearly fills its buffer.
const bufferStep = 1 << 10

// A bufferPool has buffers of up to MaxData bytes.
type bufferPool [MaxData/bufferStep + 1]sync.Pool

func (p *bufferPool) get(size uint32) *[]byte {
	steps := (size + bufferStep - 1) / bufferStep
	if b, ok := p[steps].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, steps*bufferStep))
}

func (p *bufferPool) put(b *[]byte) { p[len(*b)/bufferStep].Put(b) }

func appendFrame(b []byte, k kind, stream uint64, m Message) []byte {
	b = append(b, byte(k))
	b = binary.BigEndian.AppendUint64(b, stream)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Meta)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Data)))
	b = append(b, m.Meta...)
	return append(b, m.Data...)
}

// readFrame reads a frame. A large frame gets its buffer from the pool.
func readFrame(r *bufio.Reader, pool *bufferPool) (frame, error) {
	header, err := r.Peek(headerSize)
	if err != nil {
		return frame{}, err
	}
	f := frame{kind: kind(header[0]), stream: binary.BigEndian.Uint64(header[1:])}
	meta, data := binary.BigEndian.Uint32(header[9:]), binary.BigEndian.Uint32(header[13:])
	if meta > MaxMeta || data > MaxData {
		return frame{}, fmt.Errorf("%w: a frame has %d and %d bytes", errProtocol, meta, data)
	}
	_, _ = r.Discard(headerSize) // The header is buffered.
	var payload []byte
	if size := meta + data; size > MaxData/4 && size <= MaxData {
		f.pooled = pool.get(size)
		payload = (*f.pooled)[:size]
	} else {
		payload = make([]byte, size)
	}
	f.Message = Message{Meta: payload[:meta], Data: payload[meta:], Last: f.kind == kindLast}
	_, err = io.ReadFull(r, payload)
	return f, err
}

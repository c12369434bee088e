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
	kindCancel  kind = 5 // overtakes the unread messages, and leaves the stream open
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
	pooled *buffer // holds the message, or is nil
}

type buffer [MaxData]byte

func appendFrame(b []byte, k kind, stream uint64, m Message) []byte {
	b = append(b, byte(k))
	b = binary.BigEndian.AppendUint64(b, stream)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Meta)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Data)))
	b = append(b, m.Meta...)
	return append(b, m.Data...)
}

// readFrame reads a frame. It takes a *buffer from the pool if the frame fills most of it.
func readFrame(r *bufio.Reader, pool *sync.Pool) (frame, error) {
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
		f.pooled = pool.Get().(*buffer)
		payload = f.pooled[:size]
	} else {
		payload = make([]byte, size)
	}
	f.Message = Message{Meta: payload[:meta], Data: payload[meta:], Last: f.kind == kindLast}
	_, err = io.ReadFull(r, payload)
	return f, err
}

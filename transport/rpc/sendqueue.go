package rpc

import (
	"encoding/binary"
	"sync"

	"github.com/oarlock/oarlock/transport"
)

const (
	highWater       = 1 << 20 // senders wait when this much is queued
	maxReusedBuffer = 1 << 18 // larger buffers are not kept for the next round
)

// A sendQueue gathers the frames that wait for a connection's writer, which takes all of them at
// once. It knows for each frame whether the writer has taken it.
type sendQueue struct {
	maxBody int
	wake    chan struct{} // one slot: there is something to take

	mu    sync.Mutex    // guards the fields below
	buf   []byte        // frames that were not taken
	spare []byte        // a written buffer, kept for reuse
	base  uint64        // how many bytes were taken before buf
	space chan struct{} // closed when buf is taken; nil while nobody waits
	err   error         // why no more frames are accepted
}

// A frameOffset identifies a frame by its offset among all bytes that have gone through the queue.
type frameOffset uint64

func newSendQueue(maxBody int) *sendQueue {
	return &sendQueue{maxBody: maxBody, wake: make(chan struct{}, 1)}
}

// put queues m. If the queue is full and force is false, it queues nothing and returns a channel
// that is closed when there is room.
func (q *sendQueue) put(m *message, force bool) (frameOffset, <-chan struct{}, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil {
		return 0, nil, q.err
	}
	if len(q.buf) >= highWater && !force {
		if q.space == nil {
			q.space = make(chan struct{})
		}
		return 0, q.space, nil
	}
	at := frameOffset(q.base + uint64(len(q.buf)))
	empty := len(q.buf) == 0
	var err error
	q.buf, err = appendMessage(q.buf, m, q.maxBody)
	if err != nil {
		return 0, nil, err
	}
	if empty {
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
	return at, nil, nil
}

// take returns all queued frames, or nil, and the writer then owns them. used is the buffer from
// the previous call.
func (q *sendQueue) take(used []byte) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	if cap(used) > 0 && cap(used) <= maxReusedBuffer {
		q.spare = used[:0]
	}
	if q.err != nil || len(q.buf) == 0 {
		return nil
	}
	b := q.buf
	q.base += uint64(len(b))
	q.buf, q.spare = q.spare, nil
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
	return b
}

// retract withdraws a request unless the writer has taken it. If it returns true, the request will
// never be sent.
func (q *sendQueue) retract(t frameOffset) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if uint64(t) < q.base {
		return false
	}
	if q.err != nil {
		return true
	}
	at := int(uint64(t) - q.base)
	size := int(binary.LittleEndian.Uint32(q.buf[at:]))
	frame := q.buf[at : at+transport.FrameHeader+size]
	frame[transport.FrameHeader] = byte(kindPing)
	// Its length has not changed, so it is within its bound.
	_ = transport.EndFrame(frame, 0, size)
	return true
}

// fail rejects all later frames with err. Frames that were not taken will never be sent.
func (q *sendQueue) fail(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err == nil {
		q.err = err
	}
	q.spare = nil
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
}

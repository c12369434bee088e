package mux

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// MaxStreams limits the open streams of a connection. docs/limits.md lists it.
	MaxStreams = 1 << 16
	// maxBacklog is how many bytes may wait to be written before Send waits. It bounds the delay
	// that long bodies cause for other frames.
	maxBacklog = 128 << 10
	readBuffer = 16 << 10
)

// Reasons why nothing was sent.
var (
	ErrDraining = errors.New("the connection is closing")
	ErrFull     = errors.New("the connection has too many streams")
	ErrTooLarge = errors.New("the message is too large")
)

// A Conn is either side of a connection. It is safe for concurrent use.
type Conn struct {
	conn    net.Conn
	accept  func(*Stream) // nil on the dialing side
	buffers bufferPool
	closed  syncx.Signal

	mu       sync.Mutex // guards the fields below, and those of the streams
	err      error      // why the connection has ended
	draining bool
	streams  map[uint64]*Stream
	lastID   uint64
	grown    int // by how much the windows of the streams have grown
	contact  contact
	backlog  []byte    // frames to write
	queued   sync.Cond // wakes the writer
	blocked  []*Stream // streams that wait for the backlog to shrink
}

// New returns the dialing side of a connection if accept is nil. The other side calls accept with each
// new stream, and accept must not block. The caller must call Run.
func New(conn net.Conn, accept func(*Stream)) *Conn {
	c := &Conn{conn: conn, accept: accept, streams: map[uint64]*Stream{}}
	c.queued.L = &c.mu
	c.contact.heardAt = time.Now()
	return c
}

// Run moves frames until the connection ends, and then closes it.
func (c *Conn) Run() {
	var wg sync.WaitGroup
	wg.Go(func() { c.fail(c.readFrames()) })  // Stops when the connection is closed.
	wg.Go(func() { c.fail(c.writeFrames()) }) // Stops when the connection is closed.
	c.monitor()
	_ = c.conn.SetDeadline(time.Now()) // TLS would wait to send its last record.
	_ = c.conn.Close()
	wg.Wait()
}

// Open sends the first message of a new stream, and does not block. After an error, nothing was sent.
func (c *Conn) Open(first Message) (*Stream, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.draining:
		return nil, ErrDraining
	case len(c.streams) >= MaxStreams:
		return nil, ErrFull
	case len(first.Meta) > MaxMeta:
		return nil, ErrTooLarge
	}
	s := c.addLocked(c.lastID + 1)
	s.credit -= first.cost()
	c.queueLocked(kindOpen, s.id, first)
	return s, nil
}

// Drain makes the connection end after its last stream.
func (c *Conn) Drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drainLocked()
}

// Draining reports whether the connection takes no more streams.
func (c *Conn) Draining() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.draining
}

// Close ends the connection and its streams. It does not wait for Run.
func (c *Conn) Close() { c.fail(net.ErrClosed) }

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.closed.Done() }

func (c *Conn) drainLocked() {
	if !c.draining {
		c.draining = true
		c.queueLocked(kindDrain, 0, Message{})
	}
	if c.accept == nil && len(c.streams) == 0 {
		c.failLocked(ErrDraining)
	}
}

func (c *Conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(err)
}

func (c *Conn) failLocked(err error) {
	if c.err != nil {
		return
	}
	// Only the text is kept. The connection's io.EOF must not look like the end of a body.
	c.err = errors.New("the connection to the other node has ended: " + err.Error())
	c.draining = true
	for _, s := range c.streams {
		s.endLocked(c.err)
		s.notifyLocked(Broken)
	}
	c.queued.Signal()
	c.closed.Fire()
}

func (c *Conn) addLocked(id uint64) *Stream {
	s := &Stream{conn: c, id: id, credit: firstWindow, window: firstWindow}
	s.changed.L = &c.mu
	c.streams[id], c.lastID = s, id
	c.contact.idle = 0
	return s
}

func (c *Conn) queueLocked(k kind, stream uint64, m Message) {
	if c.err == nil {
		c.backlog = appendFrame(c.backlog, k, stream, m)
		c.queued.Signal()
	}
}

func (c *Conn) writeFrames() (err error) {
	var batch []byte
	for err == nil {
		if cap(batch) > 4*maxBacklog {
			batch = nil
		}
		batch, err = c.swapBacklog(batch[:0])
		if err == nil {
			_, err = c.conn.Write(batch)
		}
	}
	return err
}

// swapBacklog waits for frames, and exchanges them for an empty buffer.
func (c *Conn) swapBacklog(empty []byte) (batch []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.backlog) == 0 && c.err == nil {
		c.queued.Wait()
	}
	if len(c.streams) > 1 { // Runnable goroutines may add frames, which saves system calls.
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	batch, c.backlog = c.backlog, empty
	c.unblockLocked()
	return batch, c.err
}

// unblockLocked lets streams send in the order in which they began to wait.
func (c *Conn) unblockLocked() {
	for room := maxBacklog; room > 0 && len(c.blocked) > 0; c.blocked = c.blocked[1:] {
		s := c.blocked[0]
		room -= s.waitingCost
		s.waitingCost = 0
		s.changed.Broadcast()
	}
}

func (c *Conn) readFrames() error {
	r := bufio.NewReaderSize(c.conn, readBuffer)
	for {
		f, err := readFrame(r, &c.buffers)
		if err != nil {
			return err
		}
		opened, err := c.handle(f)
		if err != nil {
			return err
		}
		if opened != nil {
			c.accept(opened)
		}
	}
}

func (c *Conn) handle(f frame) (opened *Stream, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.contact.heard()
	switch s := c.streams[f.stream]; {
	case c.err != nil:
		return nil, c.err
	case f.kind == kindPing:
		if len(c.backlog) == 0 { // Any other frame answers as well.
			c.queueLocked(kindPong, 0, Message{})
		}
	case f.kind == kindDrain:
		c.drainLocked()
	case f.kind == kindOpen:
		if c.accept == nil || f.stream <= c.lastID || len(c.streams) >= MaxStreams {
			return nil, fmt.Errorf("%w: it cannot open stream %d", errProtocol, f.stream)
		}
		opened = c.addLocked(f.stream)
		return opened, opened.receiveLocked(f)
	case s == nil: // This side has ended the stream.
	case f.kind == kindMessage, f.kind == kindLast:
		return nil, s.receiveLocked(f)
	case f.kind == kindReset:
		s.endLocked(ErrReset)
		s.notifyLocked(Broken)
	case f.kind == kindCancel:
		s.notifyLocked(decodeReason(f.Meta))
	case f.kind == kindCredit && len(f.Meta) == 4:
		s.credit += int(binary.BigEndian.Uint32(f.Meta))
		s.changed.Broadcast()
	}
	return nil, nil
}

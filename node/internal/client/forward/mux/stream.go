package mux

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

// The sizes of windows, which bound the unread data of a stream. Only a fast reader's window grows, so
// stalled clients cannot take much memory.
const (
	firstWindow = 128 << 10 // part of the protocol
	maxWindow   = 4 << 20
	maxGrowth   = 32 << 20 // of all windows of a connection
	// maxOverdraft is by how much the messages that do not wait may exceed a window.
	maxOverdraft = 2 * MaxMeta
)

// grantDelay is how long a sender may have to wait for the credit of a message that was read. A fast
// reader finishes half a window sooner, and so needs fewer frames.
const grantDelay = 10 * time.Millisecond

// ErrReset means that the peer has closed the stream without a last message.
var ErrReset = errors.New("the other node has ended the request")

// A Stream is a sequence of messages in each direction. Only one goroutine at a time may call Send,
// and only one Receive. The other methods are safe for concurrent use, and do not block.
type Stream struct {
	conn *Conn
	id   uint64

	// The mutex of conn guards the fields below.
	changed  sync.Cond
	err      error // why the stream has ended
	occurred [Finished + 1]bool
	notify   func(Reason)

	credit       int // how much may still be sent
	waitingCost  int // of the message that waits in Conn.blocked, or 0
	sendDeadline deadline

	unread          []frame
	lent            *[]byte // holds the message that Receive returned last
	lentCost        int     // of that message
	window          int
	owed, consumed  int  // the costs that were not credited yet, and those of them that were read
	grantDue        bool // a timer is about to credit what was read
	receiveDeadline deadline
}

type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && time.Until(d.at) <= 0 }

// Send sends a message once the peer has room for it, or fails at the deadline. A last message does not
// wait. Send does not retain the message.
func (s *Stream) Send(m Message) error {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !m.Last {
		s.awaitRoomLocked(m.cost())
	}
	if s.sendDeadline.passed() {
		return os.ErrDeadlineExceeded
	}
	return s.postLocked(m)
}

// Post is Send for a small message that must not wait. It ignores the deadline.
func (s *Stream) Post(m Message) error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.postLocked(m)
}

// Receive waits for the next message, which is valid until the next call. Messages that arrived before
// the stream ended are still returned.
func (s *Stream) Receive() (Message, error) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	s.consumeLocked()
	for len(s.unread) == 0 && s.err == nil && !s.receiveDeadline.passed() {
		s.unread = nil // An idle stream keeps no memory.
		s.changed.Wait()
	}
	if s.receiveDeadline.passed() {
		return Message{}, os.ErrDeadlineExceeded
	}
	if len(s.unread) == 0 {
		return Message{}, s.err
	}
	f := s.unread[0]
	s.unread[0] = frame{}
	s.unread, s.lent = s.unread[1:], f.pooled
	s.lentCost = f.cost()
	return f.Message, nil
}

// SetSendDeadline sets the deadline of current and future calls of Send. The zero time means none.
func (s *Stream) SetSendDeadline(t time.Time) { s.setDeadline(&s.sendDeadline, t) }

// SetReceiveDeadline is SetSendDeadline for Receive.
func (s *Stream) SetReceiveDeadline(t time.Time) { s.setDeadline(&s.receiveDeadline, t) }

// Reset ends the stream, unless it has ended.
func (s *Stream) Reset() {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.resetLocked()
}

// Close is Reset, and drops the unread messages. Both sides must call it.
func (s *Stream) Close() {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	s.resetLocked()
	c.grown -= s.window - firstWindow
	s.unread, s.window = nil, firstWindow
}

func (s *Stream) awaitRoomLocked(cost int) {
	c := s.conn
	for s.credit <= 0 && s.maySendLocked() {
		s.changed.Wait()
	}
	if len(c.backlog) < maxBacklog && len(c.blocked) == 0 {
		return
	}
	s.waitingCost = cost
	c.blocked = append(c.blocked, s)
	for s.waitingCost > 0 && s.maySendLocked() {
		s.changed.Wait()
	}
	if !s.maySendLocked() { // This stream will not wake the writer, which would unblock the next.
		c.blocked = slices.DeleteFunc(c.blocked, func(x *Stream) bool { return x == s })
		c.unblockLocked()
	}
}

func (s *Stream) maySendLocked() bool { return s.err == nil && !s.sendDeadline.passed() }

func (s *Stream) postLocked(m Message) error {
	switch {
	case s.err != nil:
		return s.err
	case len(m.Meta) > MaxMeta, m.cost() > s.credit+maxOverdraft:
		return ErrTooLarge
	case m.Last:
		s.conn.queueLocked(kindLast, s.id, m)
		s.endLocked(net.ErrClosed)
	default:
		s.credit -= m.cost()
		s.conn.queueLocked(kindMessage, s.id, m)
	}
	return nil
}

func (s *Stream) receiveLocked(f frame) error {
	s.owed += f.cost()
	if s.owed > s.window+maxOverdraft {
		return fmt.Errorf("%w: it has exceeded a window", errProtocol)
	}
	s.unread = append(s.unread, f)
	s.changed.Broadcast()
	if !f.Last {
		return nil
	}
	s.endLocked(net.ErrClosed)
	if len(s.unread) > 1 || s.lentCost > 0 {
		s.notifyLocked(Finished)
	}
	return nil
}

// consumeLocked frees the message that Receive returned last. Its credit returns to the peer once half
// of the window was read, or after grantDelay if the peer is short of credit.
func (s *Stream) consumeLocked() {
	if s.lent != nil {
		s.conn.buffers.put(s.lent)
	}
	s.consumed += s.lentCost
	s.lent, s.lentCost = nil, 0
	switch {
	case s.err != nil, s.consumed == 0:
	case s.consumed >= s.window/2:
		s.grantLocked(s.growLocked())
	case s.owed >= s.window/2 && !s.grantDue:
		s.grantDue = true
		time.AfterFunc(grantDelay, s.grantLate)
	}
}

// growLocked doubles the window if little is left to read, because the window may then limit the speed.
func (s *Stream) growLocked() (growth int) {
	if s.owed-s.consumed < s.window/4 {
		growth = min(s.window, maxWindow-s.window, maxGrowth-s.conn.grown)
	}
	s.conn.grown += growth
	s.window += growth
	return growth
}

func (s *Stream) grantLate() {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.grantDue = false
	if s.err == nil && s.consumed > 0 {
		s.grantLocked(0)
	}
}

func (s *Stream) grantLocked(growth int) {
	credit := binary.BigEndian.AppendUint32(nil, uint32(s.consumed+growth))
	s.conn.queueLocked(kindCredit, s.id, Message{Meta: credit})
	s.owed -= s.consumed
	s.consumed = 0
}

func (s *Stream) setDeadline(d *deadline, t time.Time) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	d.at = t
	d.stop()
	if d.passed() {
		s.changed.Broadcast()
	} else if !t.IsZero() && s.err == nil {
		d.timer = time.AfterFunc(time.Until(t), s.wake)
	}
}

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
	}
}

func (s *Stream) wake() {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.changed.Broadcast()
}

func (s *Stream) resetLocked() {
	if s.err == nil {
		s.conn.queueLocked(kindReset, s.id, Message{})
		s.endLocked(net.ErrClosed)
	}
}

func (s *Stream) endLocked(err error) {
	s.err = err
	s.sendDeadline.stop()
	s.receiveDeadline.stop()
	s.changed.Broadcast()
	delete(s.conn.streams, s.id)
	if s.conn.draining {
		s.conn.drainLocked()
	}
}

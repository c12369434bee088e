package mux

import (
	"errors"
	"time"
)

// The monitor counts ticks instead of time, so that a pause of this process does not count as the
// peer's silence.
const (
	tick = time.Second
	// drainTicks without an answer drain the connection. After a partition, a new connection works
	// sooner than TCP retransmits.
	drainTicks = 4
	failTicks  = 30
	idleTicks  = 60
)

// ErrSilent means that the peer has not answered a ping in time.
var ErrSilent = errors.New("the node does not answer")

// contact is what a Conn knows about its peer's health.
type contact struct {
	heardAt time.Time     // when the last frame arrived
	pingAt  time.Time     // when the last ping was sent
	answer  chan struct{} // closed at the next frame; nil unless a ping is under way
	rtt     time.Duration // of the last ping
	silent  int           // ticks since the ping under way was sent
	idle    int           // ticks without a stream
}

func (c *contact) heard() {
	c.heardAt = time.Now()
	if c.answer != nil {
		close(c.answer)
		c.answer, c.silent, c.rtt = nil, 0, c.heardAt.Sub(c.pingAt)
	}
}

// Confirm returns nil if the peer was heard within lifetime. Otherwise the callers share a ping, and
// wait until it is older than patience and two round trips.
func (c *Conn) Confirm(lifetime, patience time.Duration) error {
	c.mu.Lock()
	if time.Since(c.contact.heardAt) < lifetime {
		c.mu.Unlock()
		return nil
	}
	c.pingLocked()
	answer, lateAt := c.contact.answer, c.contact.pingAt.Add(max(patience, 2*min(c.contact.rtt, tick)))
	c.mu.Unlock()
	select {
	case <-answer:
		return nil
	case <-c.Done():
		return ErrDraining
	case <-time.After(time.Until(lateAt)):
		return ErrSilent
	}
}

func (c *Conn) pingLocked() {
	if c.contact.answer == nil {
		c.contact.answer, c.contact.pingAt = make(chan struct{}), time.Now()
		c.queueLocked(kindPing, 0, Message{})
	}
}

// monitor ends a connection that is unused or dead. It returns when the connection has ended.
func (c *Conn) monitor() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			c.checkContact()
		case <-c.Done():
			return
		}
	}
}

func (c *Conn) checkContact() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.contact.answer != nil {
		c.contact.silent++
	}
	if len(c.streams) == 0 {
		c.contact.idle++
	}
	switch {
	case c.contact.silent >= failTicks:
		c.failLocked(ErrSilent)
	case c.contact.silent >= drainTicks, c.contact.idle >= idleTicks:
		c.drainLocked()
	}
	if len(c.streams) > 0 || c.draining {
		c.pingLocked()
	}
}

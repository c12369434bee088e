package transport

import (
	"fmt"
	"io"
	"net"
	"time"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

// Bounds of the listener's backoff, which doubles with each consecutive error.
const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = time.Second
)

// acceptLoop hands each connection to its own goroutine. It continues after errors, such as running
// out of file descriptors.
func (t *TCP) acceptLoop() {
	var backoff time.Duration
	for {
		c, err := t.listener.Accept()
		if t.ctx.Err() != nil {
			if err == nil {
				c.Close()
			}
			return
		}
		if err != nil {
			t.stats.acceptErrors.Add(1)
			if backoff == 0 {
				t.log.Warn("cannot accept connections, trying again", "err", err)
			}
			backoff = min(max(2*backoff, minBackoff), maxBackoff)
			t.sleep(backoff)
			continue
		}
		backoff = 0
		t.admit(c)
	}
}

// sleep waits for d or until Close is called.
func (t *TCP) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.ctx.Done():
	}
}

// admit reads the header of a connection in the background. If too many others have yet to send
// theirs, one of those is closed, so that silent connections do not keep the cluster's own out.
func (t *TCP) admit(raw net.Conn) {
	if t.conns.len() >= t.config.maxConnections {
		t.refuse(raw, errTooMany)
		raw.Close()
		return
	}
	c, err := t.conns.add(raw)
	if err != nil { // the transport was closed meanwhile
		return
	}
	if evicted := t.pending.Enter(raw); evicted != nil {
		t.refuse(evicted, errPending)
		evicted.Close() // this ends its call of readHeader
	}
	// Stops when the header arrives, its deadline passes, or the connection is closed by Close or
	// evicted by a newer connection. Close waits for it.
	t.wg.Go(func() {
		p, err := t.readHeader(c)
		if !t.pending.Leave(raw) { // evicted by a newer connection
			c.Close()
			return
		}
		if err == nil {
			err = t.enqueue(c, p)
		}
		if err != nil {
			if t.ctx.Err() == nil {
				t.refuse(raw, err)
			}
			c.Close()
		}
	})
}

// readHeader reads which protocol an accepted connection speaks.
func (t *TCP) readHeader(c *trackedConn) (Proto, error) {
	if err := c.SetDeadline(time.Now().Add(t.config.headerTimeout)); err != nil {
		return 0, err
	}
	var head [headerSize]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return 0, fmt.Errorf("transport: read the connection header: %w", err)
	}
	p, err := parseHeader(head)
	if err != nil {
		return 0, err
	}
	if p == TLS {
		if !t.carriesTLS.Load() {
			return 0, errTLS
		}
		c.Conn = &replayConn{Conn: c.Conn, head: head[:]}
	}
	return p, c.SetDeadline(time.Time{})
}

// enqueue queues a connection for the Accept call of its protocol.
func (t *TCP) enqueue(c *trackedConn, p Proto) error {
	select {
	case t.accepts[p] <- c:
		return nil
	default:
		return errBacklog
	}
}

// refuse counts a refused connection, and logs at most one a minute for each remote host.
func (t *TCP) refuse(c net.Conn, err error) {
	t.stats.refused.Add(1)
	host := limit.Host(c.RemoteAddr().String())
	if unlogged, ok := t.refusals.Note(host, time.Now()); ok {
		t.log.Warn("refused a connection", "peer", host, "err", err, "unlogged", unlogged)
	}
}

package httpproxy

import (
	"context"
	"net"
	"net/http/httptrace"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// longestDial is how long an abandoned dial counts toward the limit if its dialer has reported the
// start but never reports the end.
const longestDial = 30 * time.Second

// A dialLimit bounds the dials to one peer, with any transport that supports httptrace.
//
// net/http dials for every request that finds no idle connection. If the request then gets another
// connection or is withdrawn, the dial is abandoned but goes on. At the limit, attempts therefore start
// only for idle connections. A custom dialer may report nothing, so the end of its abandoned dials is
// estimated.
type dialLimit struct {
	turn    syncx.Mutex // held by the first attempt that waits
	changed syncx.Notifier

	mu        sync.Mutex         // guards the fields below, and those of the dials
	seeking   int                // attempts that wait for a connection
	abandoned []*dial            // oldest first
	idle      int                // an estimate of the idle connections
	users     map[net.Conn]*dial // the latest attempt on each busy connection
}

// A dial is one attempt's search for a connection.
type dial struct {
	limit    *dialLimit
	began    time.Time
	conn     net.Conn // the key in users
	seeking  bool
	reported bool // the dialer has reported the start, so it should report the end
	ended    bool
}

// begin waits until an attempt may ask for a connection. Silent dials count for at most timeout.
// The caller must call finish.
func (l *dialLimit) begin(ctx context.Context, timeout time.Duration) (*dial, error) {
	if err := l.turn.Lock(ctx); err != nil {
		return nil, err
	}
	defer l.turn.Unlock()
	for stalled := false; ; {
		changed := l.changed.Next()
		if l.admit(timeout, stalled) {
			return &dial{limit: l, began: time.Now(), seeking: true}, nil
		}
		select {
		case <-changed:
			stalled = false
		case <-time.After(maxDialBackoff):
			stalled = true
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (l *dialLimit) admit(timeout time.Duration, stalled bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.abandoned = slices.DeleteFunc(l.abandoned, func(d *dial) bool {
		age := time.Since(d.began)
		expired := age > timeout && (!d.reported || age > longestDial)
		return d.ended || expired
	})
	oldestIsSilent := len(l.abandoned) > 0 && !l.abandoned[0].reported
	if stalled && l.seeking == 0 && oldestIsSilent {
		l.abandoned = l.abandoned[1:] // Only another attempt can show whether the abandoned dials have ended.
	}
	if l.seeking+len(l.abandoned) >= maxDials && l.seeking >= l.idle {
		return false
	}
	l.seeking++
	return true
}

// update calls f under the lock, and wakes the attempt that waits.
func (d *dial) update(f func(l *dialLimit)) {
	d.limit.mu.Lock()
	defer d.limit.mu.Unlock()
	f(d.limit)
	d.limit.changed.Notify()
}

// start records that the dialer reports its progress.
func (d *dial) start() { d.update(func(*dialLimit) { d.reported = true }) }

// end records that no dial runs for the attempt.
func (d *dial) end() { d.update(func(*dialLimit) { d.ended = true }) }

// gotConn records the attempt's connection.
func (d *dial) gotConn(c httptrace.GotConnInfo) {
	d.update(func(l *dialLimit) {
		d.stopSeekingLocked(c.Reused && !c.WasIdle)
		l.idle = max(l.idle-1, 0)
		if !c.WasIdle {
			l.idle = 0
		}
		// This dial has just completed. Assume that the unreported dials that are twice as old have
		// ended too.
		if !c.Reused {
			for _, s := range l.abandoned {
				s.ended = s.ended || !s.reported && time.Since(s.began) >= 2*time.Since(d.began)
			}
		}
		d.leaveConnLocked()
		if reflect.ValueOf(c.Conn).Comparable() {
			d.conn, l.users[c.Conn] = c.Conn, d
		}
	})
}

// putIdle records that the attempt has returned its connection, which may be in use again already.
func (d *dial) putIdle(err error) {
	d.update(func(l *dialLimit) {
		switch {
		case !d.leaveConnLocked():
		case err == nil:
			l.idle++
		default: // The pool is full, perhaps with the connections of abandoned dials.
			l.idle = max(l.idle, 1)
		}
	})
}

// abandon records that the attempt was withdrawn while the transport looked for a connection.
func (d *dial) abandon() {
	d.update(func(l *dialLimit) {
		d.stopSeekingLocked(true)
		l.idle = 0
	})
}

// accepted records that the peer has accepted the request. The attempt therefore has a connection,
// even if the transport has not reported one.
func (d *dial) accepted() { d.update(func(*dialLimit) { d.stopSeekingLocked(false) }) }

// finish ends the attempt.
func (d *dial) finish() {
	d.update(func(*dialLimit) {
		d.stopSeekingLocked(false)
		d.leaveConnLocked()
	})
}

func (d *dial) stopSeekingLocked(abandoned bool) {
	if !d.seeking {
		return
	}
	d.seeking = false
	d.limit.seeking--
	if abandoned {
		d.limit.abandoned = append(d.limit.abandoned, d)
	}
}

// leaveConnLocked reports whether the attempt was the latest to use its connection.
func (d *dial) leaveConnLocked() bool {
	latest := d.limit.users[d.conn] == d
	if latest {
		delete(d.limit.users, d.conn)
	}
	return latest
}

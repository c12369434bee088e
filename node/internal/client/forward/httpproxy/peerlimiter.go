package httpproxy

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/retry"
)

// Limits on the attempts of one handler with one peer. Without them, a backlog opens so many
// connections that every attempt times out. retry.Limit explains the first three.
const (
	minUnaccepted = 16
	maxUnaccepted = 256
	maxConnecting = 2
	maxDials      = 16
)

// maxDialBackoff is the longest time between two attempts to connect to a peer that is unreachable.
const maxDialBackoff = 200 * time.Millisecond

// A peerLimiter bounds what one handler's attempts cost a peer. It is safe for concurrent use.
type peerLimiter struct {
	unaccepted retry.Limit
	dials      dialLimit
	refusals   refusals

	mu      sync.Mutex // guards the fields below
	dialErr error      // nil unless the last attempt got no connection
	backoff sharedBackoff
}

// limiterFor returns the limiter for a node.
func (f *Endpoint) limiterFor(node string) *peerLimiter {
	f.limitersMu.Lock()
	defer f.limitersMu.Unlock()
	l := f.limiters[node]
	if l == nil {
		maps.DeleteFunc(f.limiters, func(node string, _ *peerLimiter) bool {
			_, known := f.peers.Gossip.Member(node)
			return !known
		})
		l = &peerLimiter{unaccepted: retry.Limit{Min: minUnaccepted, Max: maxUnaccepted, MaxConnecting: maxConnecting, MaxWaiting: hop.MaxWaiting}}
		l.dials.users = map[net.Conn]*dial{}
		l.dials.turn.Init()
		f.limiters[node] = l
	}
	return l
}

// A reservation is one attempt's share of a peerLimiter's limits.
type reservation struct {
	limiter            *peerLimiter
	dial               *dial
	connected, release func()
	dialing            atomic.Bool // the transport is looking for a connection
	handshaking        atomic.Bool
}

// acquire waits until an attempt may start. The caller must close the reservation.
func (l *peerLimiter) acquire(ctx context.Context, dialTimeout time.Duration) (*reservation, error) {
	connected, release, err := l.unaccepted.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	d, err := l.dials.begin(ctx, dialTimeout)
	if err != nil {
		release()
		return nil, err
	}
	return &reservation{limiter: l, dial: d, connected: connected, release: release}, nil
}

// accepted lets the next attempt start.
func (r *reservation) accepted() {
	r.dial.accepted()
	r.release()
}

func (r *reservation) close() {
	r.dial.finish()
	r.release()
}

// recentDialError returns the error of the last dial, unless the peer is reachable or the caller is chosen
// to dial again.
func (l *peerLimiter) recentDialError() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dialErr != nil && !l.backoff.over(maxDialBackoff) {
		return l.dialErr
	}
	return nil
}

// dialed records whether an attempt got a connection.
func (l *peerLimiter) dialed(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dialErr = err
	if err == nil {
		l.backoff = sharedBackoff{}
	}
}

// trace returns a context with which the transport reports its progress to the reservation. If handshakes
// is set, a dial lasts until its handshake ends.
func (r *reservation) trace(ctx context.Context, handshakes bool) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { r.dialing.Store(true) },
		GotConn: func(c httptrace.GotConnInfo) {
			r.dial.gotConn(c)
			r.dialing.Store(false)
			r.limiter.dialed(nil)
			r.connected()
		},
		PutIdleConn: r.dial.putIdle,
		DNSStart:    func(httptrace.DNSStartInfo) { r.dial.start() },
		DNSDone: func(lookup httptrace.DNSDoneInfo) {
			if lookup.Err != nil {
				r.dial.end()
			}
		},
		ConnectStart: func(_, _ string) { r.dial.start() },
		ConnectDone: func(_, _ string, err error) {
			if err != nil || !handshakes {
				r.dial.end()
			}
		},
		WroteHeaderField: func(name string, _ []string) {
			if name == ":authority" { // HTTP/2 shares a busy connection without dialing.
				r.dial.end()
			}
		},
		// The transport finishes a handshake even if the attempt ends or gets another connection.
		TLSHandshakeStart: func() { r.handshake(true) },
		TLSHandshakeDone: func(tls.ConnectionState, error) {
			r.dial.end()
			r.handshake(false)
		},
	})
}

// handshake records whether the attempt has a handshake under way. Repeated reports count once.
func (r *reservation) handshake(running bool) {
	switch {
	case r.handshaking.Swap(running) == running:
	case running:
		r.limiter.unaccepted.AddConnecting(1)
	default:
		r.limiter.unaccepted.AddConnecting(-1)
	}
}

package legacy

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

// Limits on the attempts of one handler with one peer. docs/limits.md lists them.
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

// A slot is one attempt's share of a peerLimiter's limits.
type slot struct {
	limiter            *peerLimiter
	dial               *dial
	connected, release func()
	dialing            atomic.Bool // the transport is looking for a connection
	handshaking        atomic.Bool
}

// acquire waits until an attempt may start. The caller must close the slot.
func (l *peerLimiter) acquire(ctx context.Context, dialTimeout time.Duration) (*slot, error) {
	connected, release, err := l.unaccepted.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	d, err := l.dials.begin(ctx, dialTimeout)
	if err != nil {
		release()
		return nil, err
	}
	return &slot{limiter: l, dial: d, connected: connected, release: release}, nil
}

// accepted lets the next attempt start.
func (s *slot) accepted() {
	s.dial.accepted()
	s.release()
}

func (s *slot) close() {
	s.dial.finish()
	s.release()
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

// trace returns a context with which the transport reports its progress to the slot. If handshakes
// is set, a dial lasts until its handshake ends.
func (s *slot) trace(ctx context.Context, handshakes bool) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { s.dialing.Store(true) },
		GotConn: func(c httptrace.GotConnInfo) {
			s.dial.gotConn(c)
			s.dialing.Store(false)
			s.limiter.dialed(nil)
			s.connected()
		},
		PutIdleConn: s.dial.putIdle,
		DNSStart:    func(httptrace.DNSStartInfo) { s.dial.start() },
		DNSDone: func(lookup httptrace.DNSDoneInfo) {
			if lookup.Err != nil {
				s.dial.end()
			}
		},
		ConnectStart: func(_, _ string) { s.dial.start() },
		ConnectDone: func(_, _ string, err error) {
			if err != nil || !handshakes {
				s.dial.end()
			}
		},
		WroteHeaderField: func(name string, _ []string) {
			if name == ":authority" { // HTTP/2 shares a busy connection without dialing.
				s.dial.end()
			}
		},
		// The transport finishes a handshake even if the attempt ends or gets another connection.
		TLSHandshakeStart: func() { s.handshake(true) },
		TLSHandshakeDone: func(tls.ConnectionState, error) {
			s.dial.end()
			s.handshake(false)
		},
	})
}

// handshake records whether the attempt has a handshake under way. Repeated reports count once.
func (s *slot) handshake(running bool) {
	switch {
	case s.handshaking.Swap(running) == running:
	case running:
		s.limiter.unaccepted.AddConnecting(1)
	default:
		s.limiter.unaccepted.AddConnecting(-1)
	}
}

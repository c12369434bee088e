package secure

import (
	"bytes"
	"errors"
	"maps"
	"sync"
	"time"
)

const (
	renewAfter  = 30 * time.Minute // the sender then establishes a new session
	expireAfter = time.Hour        // both sides then drop the session
	sweepEvery  = time.Minute

	retryAfter   = 250 * time.Millisecond // after a session could not be established
	recheckAfter = 10 * time.Second       // a plaintext peer is then offered TLS again

	maxSessions = 1 << 15
	maxRoutes   = 1 << 14
	maxDialling = 256 // routes that establish a session at one time
	maxWaiting  = 8   // packets that wait for one session
)

var errTooManySessions = errors.New("too many packet sessions")

// sessions are the packet sessions of a transport. The zero value is ready to use.
type sessions struct {
	mu       sync.Mutex         // guards the fields below, and the routes
	byKey    map[keyID]*session // by the ID of the receiving key
	routes   map[string]*route  // by address
	dialling int
	swept    time.Time
}

// A route is how packets get to one address.
type route struct {
	session   *session // nil if there is none
	plaintext bool     // the peer does not speak TLS, and plaintext is allowed
	dialling  bool
	notBefore time.Time // of the next dial
	waiting   [][]byte  // packets that wait for the dial
}

// A decision says what to do with an outgoing packet. Without a session or plaintext, the packet
// was queued or dropped.
type decision struct {
	session   *session
	plaintext bool
	dial      bool // the caller must establish a session, and then call dialled
}

// route decides how packet b goes to addr. It copies b if b has to wait.
func (ss *sessions) route(addr string, b []byte) decision {
	now := time.Now()
	ss.mu.Lock()
	defer ss.mu.Unlock()
	r := ss.routeLocked(addr, now)
	if r == nil {
		return decision{}
	}
	if r.session != nil && r.session.expired(now) {
		r.session = nil
	}
	d := decision{session: r.session, plaintext: r.plaintext}
	fresh := r.session != nil && now.Sub(r.session.born) < renewAfter
	if !fresh && !r.dialling && !now.Before(r.notBefore) && ss.dialling < maxDialling {
		d.dial, r.dialling = true, true
		ss.dialling++
	}
	if r.session == nil && !r.plaintext && r.dialling {
		// Keep the latest packets: an old probe is of no use to anybody.
		r.waiting = append(r.waiting[max(0, len(r.waiting)+1-maxWaiting):], bytes.Clone(b))
	}
	return d
}

// dialled records the outcome of a dial: a session, plaintext, or neither. It returns the packets
// that were waiting.
func (ss *sessions) dialled(addr string, s *session, plaintext bool) (waiting [][]byte) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	r := ss.routes[addr] // a route is never removed while it is dialling
	ss.dialling--
	waiting, r.waiting, r.dialling = r.waiting, nil, false
	switch {
	case s != nil:
		r.use(s)
	case plaintext:
		r.session, r.plaintext, r.notBefore = nil, true, time.Now().Add(recheckAfter)
	default:
		r.notBefore = time.Now().Add(retryAfter)
	}
	return waiting
}

// add makes the transport accept the packets of s.
func (ss *sessions) add(s *session) error {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	ss.sweepLocked(s.born)
	if len(ss.byKey) >= maxSessions {
		return errTooManySessions
	}
	ss.byKey[s.receive.id] = s
	return nil
}

// find returns the session that receives with this key, or nil.
func (ss *sessions) find(id keyID) *session {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s := ss.byKey[id]; s != nil && !s.expired(time.Now()) {
		return s
	}
	return nil
}

// confirm notes that an authentic packet arrived in s. The peer evidently has the session, so
// answers can use it without another handshake.
func (ss *sessions) confirm(s *session) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	r := ss.routeLocked(s.peer.addr, time.Now())
	if r != nil && (r.session == nil || s.born.After(r.session.born)) {
		r.use(s)
	}
}

// observe notes that a TLS handshake has shown which process is at addr. It drops the session with
// any other process there, and ends the use of plaintext.
func (ss *sessions) observe(addr string, peer identity) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	r := ss.routes[addr]
	if r == nil {
		return
	}
	if r.session != nil && r.session.peer.boot != peer.boot {
		delete(ss.byKey, r.session.receive.id)
		r.session = nil
	}
	r.plaintext, r.notBefore = false, time.Time{}
}

// observePlaintext notes that the process at addr did not answer TLS. It stops sealing packets for
// addr, so the next packet finds out again what the peer supports.
func (ss *sessions) observePlaintext(addr string) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if r := ss.routes[addr]; r != nil {
		r.session = nil
	}
}

// routeLocked returns the route to addr, which it creates if there is room.
func (ss *sessions) routeLocked(addr string, now time.Time) *route {
	ss.sweepLocked(now)
	r := ss.routes[addr]
	if r == nil && len(ss.routes) < maxRoutes {
		r = &route{}
		ss.routes[addr] = r
	}
	return r
}

// sweepLocked removes expired sessions and unused routes, at most once in sweepEvery.
func (ss *sessions) sweepLocked(now time.Time) {
	if ss.byKey == nil {
		ss.byKey, ss.routes, ss.swept = map[keyID]*session{}, map[string]*route{}, now
	}
	if now.Sub(ss.swept) < sweepEvery {
		return
	}
	ss.swept = now
	maps.DeleteFunc(ss.byKey, func(_ keyID, s *session) bool { return s.expired(now) })
	maps.DeleteFunc(ss.routes, func(_ string, r *route) bool {
		unused := r.session == nil || r.session.expired(now)
		return unused && !r.dialling && now.Sub(r.notBefore) > sweepEvery
	})
}

func (r *route) use(s *session) { r.session, r.plaintext, r.notBefore = s, false, time.Time{} }

func (s *session) expired(now time.Time) bool { return now.Sub(s.born) >= expireAfter }

package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// session is this node's lease with one shard. Everything that the node holds in the shard is
// attached to a session. The session is renewed in the background until it is lost, which the node
// detects by its own clock.
type session struct {
	g     *group
	ttl   time.Duration
	lease owner.Lease
	hold  hold // its token is the session's ID
	lapse lapse
	seqs  sequence
	sessionClose

	mu       sync.Mutex // guards the fields below
	ended    bool
	holds    map[*grant]struct{}
	graced   []*grant                 // grants with a Grace that were attached when the session ended
	attempts time.Duration            // when the last renewal was sent
	silent   map[string]time.Duration // nodes with an unanswered renewal, and since when
	renewed  time.Duration            // when the last accepted renewal was sent
}

func newSession(g *group, id Token, ttl, sent time.Duration) *session {
	s := &session{g: g, ttl: ttl, holds: map[*grant]struct{}{}, silent: map[string]time.Duration{}, attempts: sent, renewed: sent}
	s.hold.init(g.n.env.Clock, id, &s.lease)
	s.lease.Start(owner.LeaseUntil(sent, ttl))
	s.lapse = lapse{clock: g.n.env.Clock, lease: &s.lease, length: ttl, f: func() { s.end(ErrLost) }}
	s.lapse.arm()
	return s
}

func (s *session) id() Token { return s.hold.token }

func (s *session) good() bool { return s.lease.Good(s.g.n.env.Clock.Now()) }

// renewedAt extends the lease after a renewal that was sent at the given time has been accepted.
func (s *session) renewedAt(sent time.Duration) {
	if !s.lease.Extend(s.g.n.env.Clock.Now(), owner.LeaseUntil(sent, s.ttl)) {
		s.end(ErrLost)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewed = max(s.renewed, sent)
}

// renewWhen says how urgently a session must be renewed.
type renewWhen uint8

const (
	renewLater renewWhen = iota
	renewSoon            // only along with another session that has the same owner
	renewNow
)

// unanswered returns the nodes whose renewal replies are so overdue that other nodes should be
// asked. The replies may still arrive.
func (s *session) unanswered(now time.Duration) (nodes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, since := range s.silent {
		if !s.ended && now-since >= max(s.ttl/20, renewPatience) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// answered records that a node has answered a renewal, or that the request was abandoned.
func (s *session) answered(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.silent, node)
}

// due returns how urgently the session must be renewed at now, and the latest time for the renewal.
// A renewal is due a quarter of the TTL after the last accepted one. It is then retried frequently,
// so that a single failure costs little.
func (s *session) due(now time.Duration) (when renewWhen, at time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at = max(s.renewed+s.ttl/4, s.attempts+s.ttl/20)
	switch {
	case s.ended:
		return renewLater, never
	case now >= at:
		return renewNow, at
	case now-s.renewed >= s.ttl/8 && now-s.attempts >= s.ttl/20:
		return renewSoon, at
	}
	return renewLater, at
}

// sending records that a renewal is sent to a node at now. It returns when the next renewal is due
// if this one fails.
func (s *session) sending(now time.Duration, node string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, waits := s.silent[node]; !waits {
		s.silent[node] = now
	}
	s.attempts = now
	return max(s.renewed+s.ttl/4, now+s.ttl/20)
}

// end permanently ends the session, and all grants attached to it, on this node.
func (s *session) end(cause error) {
	s.lease.End()
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return
	}
	s.ended = true
	holds := s.holds
	s.holds = nil
	for g := range holds {
		if len(g.graced) > 0 {
			s.graced = append(s.graced, g)
		}
	}
	s.mu.Unlock()
	s.lapse.stop()
	s.seqs.end()
	if s.hold.end(cause) && errors.Is(cause, ErrLost) {
		s.g.n.stats.sessions.lost.Add(1)
	}
	for g := range holds {
		s.g.listener.remove(g)
		g.end(cause)
	}
	s.g.sessions.forget(s)
}

// attach ties g to the session, so that it ends with the session. The grant was requested in the
// given round of the notice listener. It returns false if the session has already ended.
func (s *session) attach(g *grant, round uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return false
	}
	if s.g.listener.add(g, round) {
		s.holds[g] = struct{}{}
	}
	return true
}

func (s *session) detach(g *grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.holds, g)
	s.g.listener.remove(g)
}

// errLapsed means that opening a session took longer than its TTL, as when the shard had no owner
// meanwhile.
var errLapsed = fmt.Errorf("open session: %w: it took longer than its TTL", ErrNoQuorum)

// openSession opens a session. A nonce makes retries safe. The deadline counts from before the
// first attempt.
func (g *group) openSession(ctx context.Context, guards []*fsmpb.Guard, ttl time.Duration) (*session, error) {
	nonce := make([]byte, 16)
	if _, err := rand.Read(nonce); err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	sent := g.n.env.Clock.Now()
	res, err := g.call(ctx, "open session", &fsmpb.Op{Guards: guards, Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{
		Node:        g.n.ID(),
		Incarnation: g.n.me.Incarnation,
		Ttl:         int64(ttl),
		Nonce:       nonce,
	}}})
	if err != nil {
		if errors.Is(err, ErrUnknown) {
			// A session that no caller knows of holds nothing and expires, so for the caller
			// nothing was done.
			err = g.gaveUp(ctx, "open session", false)
		}
		return nil, err
	}
	if _, err := checked("open session", res, nil); err != nil {
		return nil, err
	}
	s := newSession(g, Token(res.GetToken()), ttl, sent)
	if !s.good() {
		s.end(ErrLost)
		return nil, errLapsed
	}
	return s, nil
}

// A Session is a lease that this node has with one shard. Create it with [Shard.Session].
// Everything acquired through the view [Shard.In] is attached to the session and ends with it.
//
// The node renews the session in the background until it is closed or lost. A Session implements
// [Hold]; its token is issued when it is created.
type Session struct {
	s *session

	turn chan struct{} // semaphore held while the session is being closed
}

var _ Hold = (*Session)(nil)

// Session opens a new session with the shard, separate from the implicit session that other calls
// use. The ttl must be between 1 s and 1 h, and at least [Config.ElectionTimeout]. Zero means
// [Config.SessionTTL].
//
// Session returns [ErrNoQuorum] if no session was obtained in time, [ErrFenced] if the view's guard
// is no longer current, [ErrInvalid], or [ErrClosed]. If a session was opened but the reply was
// lost, that session expires by itself.
func (s *Shard) Session(ctx context.Context, ttl time.Duration) (*Session, error) {
	if ttl == 0 {
		ttl = s.n.c.SessionTTL
	}
	if err := s.n.checkTTL(ttl); err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	ctx, end, err := s.n.begin(ctx, true)
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	defer end()
	g, err := s.group(ctx)
	if err != nil {
		return nil, err
	}
	x, err := g.sessions.openFor(ctx, s.guards, ttl)
	if err != nil {
		return nil, err
	}
	return &Session{s: x, turn: make(chan struct{}, 1)}, nil
}

// checkTTL rejects a TTL that is out of range or shorter than the election timeout.
func (n *Node) checkTTL(ttl time.Duration) error {
	low := max(minSessionTTL, n.c.ElectionTimeout)
	if ttl < low || ttl > maxSessionTTL {
		return fmt.Errorf("%w: TTL = %v: give %v to %v", ErrInvalid, ttl, low, maxSessionTTL)
	}
	return nil
}

// Token returns the session's token, or 0 for a nil or zero Session.
func (x *Session) Token() Token {
	if x == nil || x.s == nil {
		return 0
	}
	return x.s.id()
}

// Check returns nil while the session is valid, and [ErrLost] or [ErrNotHeld] otherwise. See
// [Hold].
func (x *Session) Check() error {
	if x == nil || x.s == nil {
		return ErrNotHeld
	}
	return x.s.hold.check()
}

// Done returns a channel that is closed when the session is lost or closed. See [Hold].
func (x *Session) Done() <-chan struct{} {
	if x == nil || x.s == nil {
		return (&hold{}).channel()
	}
	return x.s.hold.channel()
}

// Context returns a context that is canceled when parent is canceled or the session ends. See
// [Hold].
func (x *Session) Context(parent context.Context) context.Context {
	if x == nil || x.s == nil {
		return (&hold{}).context(parent)
	}
	return x.s.hold.context(parent)
}

// Close ends the session and everything attached to it.
//
// It returns [ErrNotHeld] if the session is already closed or is a zero value. It returns
// [ErrLost], without contacting other nodes, if the session is already lost. After any other error,
// such as [ErrUnknown] or the cause of ctx, the session has ended on this node, and the node keeps
// trying in the background to end it in the cluster.
func (x *Session) Close(ctx context.Context) error {
	if x == nil || x.s == nil {
		return fmt.Errorf("close session: %w", ErrNotHeld)
	}
	err := x.close(ctx)
	over := x.s.hold.strict()
	switch {
	case err == nil:
		return nil
	case endedByHold(ctx) && (over == nil || errors.Is(over, ErrNotHeld) && x.s.closing()):
		// The context ended with another hold, whose cause says nothing about this session.
		err = ctx.Err()
	case errors.Is(err, ErrNotHeld) && x.s.closes.CompareAndSwap(closeQuiet, closeDone):
		return nil
	case errors.Is(err, ErrLost), errors.Is(err, ErrNotHeld):
		return err
	}
	x.s.closeLater()
	return err
}

func (x *Session) close(ctx context.Context) error {
	if errors.Is(x.s.hold.strict(), ErrLost) {
		return fmt.Errorf("close session: %w", ErrLost)
	}
	ctx, end, err := x.s.g.n.begin(ctx, true)
	if err != nil {
		return fmt.Errorf("close session: %w", err)
	}
	defer end()
	select {
	case x.turn <- struct{}{}:
		defer func() { <-x.turn }()
	case <-ctx.Done():
		return fmt.Errorf("close session: %w", context.Cause(ctx))
	}
	if err := x.s.hold.strict(); err != nil && !(errors.Is(err, ErrNotHeld) && x.s.closing()) {
		return fmt.Errorf("close session: %w", err)
	}
	return x.s.close(ctx)
}

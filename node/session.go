package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/hold"
	"github.com/oarlock/oarlock/node/internal/client/session"
)

// A Session is a lease that this node has with one shard. Create it with [Shard.Session].
// Everything acquired through the view [Shard.In] is attached to the session and ends with it.
//
// The node renews the session in the background until it is closed or lost. A Session implements
// [Hold]; its token is issued when it is created.
type Session struct {
	s *session.Session

	n *Node
}

var _ Hold = (*Session)(nil)

// Session opens a new session with the shard, separate from the implicit session that other calls
// use. The ttl must be between 1 s and 1 h, and at least [Config.ElectionTimeout]. Zero means
// [Config.SessionTTL].
//
// Session returns [ErrNoQuorum] if no session was obtained in time, [ErrFenced] if the view's guard
// is no longer current, [ErrInvalid], or [ErrClosed]. If a session was opened but the reply was
// lost, that session expires by itself.
func (s *Shard) Session(ctx context.Context, ttl time.Duration) (_ *Session, err error) {
	if err := s.n.checkTTL(cmp.Or(ttl, s.n.cfg.SessionTTL)); err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	defer s.observe(ctx, "open session", "", false).End(&err)
	ctx, end, err := callctx.Begin(ctx, s.n.rt, true)
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return nil, err
	}
	x, err := g.sessions.OpenAdmitted(ctx, s.guards, ttl)
	if err != nil {
		return nil, err
	}
	return &Session{s: x, n: s.n}, nil
}

// checkTTL rejects a TTL that is out of range or shorter than the election timeout.
func (n *Node) checkTTL(ttl time.Duration) error {
	low := max(minSessionTTL, n.cfg.ElectionTimeout)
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
	return x.s.ID()
}

// Check returns nil while the session is valid, and [ErrLost] or [ErrNotHeld] otherwise. See
// [Hold].
func (x *Session) Check() error {
	if x == nil || x.s == nil {
		return ErrNotHeld
	}
	return x.s.Hold().Check()
}

// Done returns a channel that is closed when the session is lost or closed. See [Hold].
func (x *Session) Done() <-chan struct{} {
	if x == nil || x.s == nil {
		return (&hold.Hold{}).Done()
	}
	return x.s.Hold().Done()
}

// Context returns a context that is canceled when parent is canceled or the session ends. See
// [Hold].
func (x *Session) Context(parent context.Context) context.Context {
	if x == nil || x.s == nil {
		return (&hold.Hold{}).Context(parent)
	}
	return x.s.Hold().Context(parent)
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
	return x.s.Close(ctx)
}

package session

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
)

// Guards returns the current guards of a view. A nil Guards has none.
//
// Most guards never change, but a task continues under another grant before it releases the former
// grant. An operation that is in flight at that moment can be fenced although the task is still valid.
// A fenced operation has changed nothing, so it is repeated with the new guards.
type Guards func() []*fsmpb.Guard

// Fixed returns guards that never change.
func Fixed(guards ...*fsmpb.Guard) Guards { return func() []*fsmpb.Guard { return guards } }

// And returns the guards of both gs and more.
func (gs Guards) And(more Guards) Guards {
	if gs == nil {
		return more
	}
	return func() []*fsmpb.Guard { return slices.Concat(gs(), more()) }
}

func (gs Guards) current() []*fsmpb.Guard {
	if gs == nil {
		return nil
	}
	return gs()
}

// differFrom reports whether the guards have changed since they were sent. No two grants of a shard
// share a token.
func (gs Guards) differFrom(sent []*fsmpb.Guard) bool {
	return !slices.EqualFunc(gs.current(), sent, func(a, b *fsmpb.Guard) bool { return a.GetToken() == b.GetToken() })
}

// commit calls send with the current guards, and again while outdated guards have fenced the operation.
func (gs Guards) commit(send func([]*fsmpb.Guard) (*fsmpb.Result, error)) (*fsmpb.Result, error) {
	for {
		sent := gs.current()
		res, err := send(sent)
		if res.GetStatus() != fsmpb.Result_FENCED || !gs.differFrom(sent) {
			return res, err
		}
	}
}

// callGuarded is like call, for the guards of a view.
func (s *Session) callGuarded(ctx context.Context, what string, gs Guards, op *fsmpb.Op) (*fsmpb.Result, error) {
	return gs.commit(func(guards []*fsmpb.Guard) (*fsmpb.Result, error) { return s.call(ctx, what, guards, op) })
}

// OpenGuarded is like Open, for the guards of a view.
func (m *Manager) OpenGuarded(ctx context.Context, gs Guards, ttl time.Duration) (*Session, error) {
	for {
		sent := gs.current()
		s, err := m.Open(ctx, sent, ttl)
		if !errors.Is(err, base.ErrFenced) || !gs.differFrom(sent) {
			return s, err
		}
	}
}

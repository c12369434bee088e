package node

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/client/session"
)

// validateRequest validates the request before anything is sent.
func (s *Shard) validateRequest(r *session.Request) error {
	if err := checkName(r.What, r.Name); err != nil {
		return err
	}
	switch maxHold, grace := time.Duration(r.Op.GetMaxHold()), time.Duration(r.Op.GetGrace()); {
	case len(r.Op.GetValue()) > fsm.MaxLockValue:
		return fmt.Errorf("%s %q: %w: the value has %d bytes, at most %d are allowed", r.What, r.Name, ErrTooLarge, len(r.Op.GetValue()), fsm.MaxLockValue)
	case r.Wait < 0:
		return fmt.Errorf("%s %q: %w: Wait = %v: give 0 or more", r.What, r.Name, ErrInvalid, r.Wait)
	case maxHold < 0 || maxHold > fsm.MaxHold:
		return fmt.Errorf("%s %q: %w: MaxHold = %v: give 0 to %v", r.What, r.Name, ErrInvalid, maxHold, fsm.MaxHold)
	case grace < 0 || grace > fsm.MaxGrace:
		return fmt.Errorf("%s %q: %w: Grace = %v: give 0 to %v", r.What, r.Name, ErrInvalid, grace, fsm.MaxGrace)
	case r.TTL != 0 && s.boundSession != nil:
		return fmt.Errorf("%s %q: %w: TTL = %v is not allowed in a session view, which has its own TTL", r.What, r.Name, ErrInvalid, r.TTL)
	case r.TTL != 0:
		if err := s.n.checkTTL(r.TTL); err != nil {
			return fmt.Errorf("%s %q: %w", r.What, r.Name, err)
		}
	}
	return nil
}

// checkName rejects a name that is empty or too long.
func checkName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s: %w: the name is empty: give 1 to %d bytes", what, ErrInvalid, fsm.MaxName)
	case len(name) > fsm.MaxName:
		return fmt.Errorf("%s: %w: the name has %d bytes, at most %d are allowed", what, ErrTooLarge, len(name), fsm.MaxName)
	}
	return nil
}

// acquire obtains a grant. A result that is neither OK nor an error common to all requests, such as
// a job that is already done, is returned unchanged and without a grant.
func (s *Shard) acquire(ctx context.Context, r *session.Request) (_ *grant, _ *fsmpb.Result, err error) {
	if err := s.validateRequest(r); err != nil {
		return nil, nil, err
	}
	defer s.observe(ctx, r.What, r.Name, !r.Bounded).End(&err)
	r.Op.Name = []byte(r.Name)
	base.Recheck(ctx)
	ctx, end, err := callctx.Begin(ctx, s.n.rt, r.Bounded)
	if err != nil {
		return nil, nil, fmt.Errorf("%s %q: %w", r.What, r.Name, err)
	}
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return nil, nil, err
	}
	held, res, err := g.sessions.Acquire(ctx, s.view(), r)
	if held == nil {
		return nil, res, err
	}
	return &grant{held: held, from: s}, res, err
}

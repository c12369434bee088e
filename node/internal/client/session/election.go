package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
)

// Proclaim changes the value that a leadership shows.
func (g *Grant) Proclaim(ctx context.Context, value []byte) (err error) {
	if err := g.hold.CheckStrict(); err != nil {
		return fmt.Errorf("proclaim: %w", err)
	}
	defer g.session.rt.Observers.Call(ctx, "proclaim", int(g.session.Shard()), g.name, false).End(&err)
	ctx, end, err := callctx.Begin(ctx, g.session.rt, true)
	if err != nil {
		return fmt.Errorf("proclaim: %w", err)
	}
	defer end()
	set := &fsmpb.SetValue{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.Token()), Value: bytes.Clone(value)}
	res, err := g.session.callGuarded(ctx, "proclaim", g.guards, &fsmpb.Op{Kind: &fsmpb.Op_SetValue{SetValue: set}})
	if errors.Is(err, base.ErrNoSession) || err == nil && res.GetStatus() == fsmpb.Result_NOT_HELD {
		return fmt.Errorf("proclaim: %w", base.ErrLost)
	}
	_, err = base.CheckResult("proclaim", res, err)
	return err
}

// Transfer gives a leadership to the first campaigner on the given node. If there is none, it
// resigns and returns ErrNotFound.
func (g *Grant) Transfer(ctx context.Context, to string) error {
	transfer := &fsmpb.Transfer{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.Token()), Node: to}
	res, err := g.release(ctx, &fsmpb.Op{Guards: g.guards.current(), Kind: &fsmpb.Op_Transfer{Transfer: transfer}})
	if err := g.finishRelease(ctx, err); err != nil {
		return fmt.Errorf("transfer %q: %w", g.name, err)
	}
	if res == nil || res.GetStatus() == fsmpb.Result_NOT_HELD { // It was released or transferred meanwhile.
		return fmt.Errorf("transfer %q: %w", g.name, base.ErrNotHeld)
	}
	if res.GetStatus() == fsmpb.Result_NOT_FOUND {
		ctx, cancel := callctx.Outliving(ctx, g.session.rt) // ctx may be the leadership's own context.
		defer cancel()
		return errors.Join(fmt.Errorf("transfer %q to %s: %w", g.name, to, base.ErrNotFound), g.Resign(ctx))
	}
	return nil
}

// Resign is Unlock for a leadership.
func (g *Grant) Resign(ctx context.Context) error {
	if err := g.Unlock(ctx); err != nil {
		return fmt.Errorf("resign from %q: %w", g.Name(), err)
	}
	return nil
}

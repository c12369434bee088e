package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/admission"
)

// View says under which session and guards a call is made.
type View struct {
	// Session is nil for the node's implicit session with the shard.
	Session *Session
	Guards  Guards
	// OnQueued, if set, is called when an acquisition has got a place in a queue.
	OnQueued func()
}

// Write commits op under the view's session. If the implicit session ends before anything was
// applied, Write opens another and tries again.
//
// Write replaces the values in op with copies, because the operation may outlive the call. It first
// waits for admission, so that a waiting call costs next to nothing.
func (m *Manager) Write(ctx context.Context, v View, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	if op.GetForce() != nil { // A release never waits.
		return m.writeCopy(ctx, v, what, op)
	}
	pending := m.pendingFor(ctx)
	if !pending.writes.Take(1, base.MaxPendingWrites) {
		return nil, fmt.Errorf("%s: %w", what, m.refuse(base.MaxPendingWrites, "pending writes"))
	}
	defer pending.writes.Return(1)
	size := op.SizeVT()
	fits := pending.writeBytes.TryAcquire(int64(size))
	ticket, err := m.admit(ctx, v, admission.Call{Cost: writeCost(op, size), KeyHash: xxhash.Sum64(keyOf(op))})
	if exempt := ticket == nil && err == nil; exempt && !fits { // Admission bounds the copies of all other writes.
		err = pending.writeBytes.Acquire(ctx, int64(size))
		fits = err == nil
	}
	if fits {
		defer pending.writeBytes.Release(int64(size))
	} else if err != nil && ctx.Err() != nil && !errors.Is(err, base.ErrOverloaded) {
		err = fmt.Errorf("%w: %w", m.refuse(base.MaxPendingBytes>>20, "MiB of pending writes"), syncx.Cause(ctx))
	}
	if err != nil {
		return nil, admission.Wrap(what, string(keyOf(op)), err)
	}
	res, err := m.writeCopy(ctx, v, what, op)
	ticket.Leave(answered(err))
	return res, err
}

func (m *Manager) writeCopy(ctx context.Context, v View, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	copyValues(op)
	return untilAdmitted(ctx, func() (*fsmpb.Result, error) { return m.write(ctx, v, what, op) })
}

// untilAdmitted repeats a write that the owner rejects because the writes of all nodes together have
// filled its queue. The pauses are long, because each attempt sends the value again.
func untilAdmitted(ctx context.Context, write func() (*fsmpb.Result, error)) (*fsmpb.Result, error) {
	for pause := time.Duration(0); ; {
		res, err := write()
		if !errors.Is(err, base.ErrOverloaded) || ctx.Err() != nil {
			return res, err
		}
		pause = syncx.Backoff(pause, base.MaxPause, time.Second)
		if !syncx.Sleep(ctx, pause) {
			return nil, fmt.Errorf("%w: %w", err, syncx.Cause(ctx))
		}
	}
}

func (m *Manager) write(ctx context.Context, v View, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	ephemeral, implicit := writesEphemeral(op), v.Session == nil
	for {
		s, err := m.sessionFor(ctx, v)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		if ephemeral && m.rt.Retired.Load() { // Shutdown has ended the sessions, and would miss this one.
			return nil, fmt.Errorf("%s: %w", what, base.ErrClosed)
		}
		sctx := ctx
		if !implicit || ephemeral {
			// A lost session may stay in the log for a while, and later takes its records with it.
			sctx = callctx.During(ctx, &s.hold)
		}
		res, err := s.callGuarded(sctx, what, v.Guards, op)
		// lost means that the session ended first and nothing was applied.
		lost := ctx.Err() == nil && sctx.Err() != nil && errors.Is(err, base.ErrNoQuorum)
		if errors.Is(err, base.ErrNoSession) || lost {
			if implicit {
				continue
			}
			return nil, fmt.Errorf("%s: %w", what, m.rt.SessionEndedErr())
		}
		// The end of the session has interrupted the write, so the error must not match context.Canceled.
		if ctx.Err() == nil && sctx.Err() != nil && errors.Is(err, context.Canceled) {
			return nil, fmt.Errorf("%s: %w: %w", what, base.ErrUnknown, context.Cause(sctx))
		}
		return base.CheckResult(what, res, err)
	}
}

// sessionFor returns the session that the view's calls use.
func (m *Manager) sessionFor(ctx context.Context, v View) (*Session, error) {
	switch {
	case v.Session == nil:
		return m.get(ctx)
	case !v.Session.valid():
		return nil, m.rt.SessionEndedErr()
	}
	return v.Session, nil
}

// copyValues makes op independent of the caller's memory.
func copyValues(op *fsmpb.Op) {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put:
		k.Put.Value = bytes.Clone(k.Put.GetValue())
	case *fsmpb.Op_CompareAndSwap:
		k.CompareAndSwap.Value = bytes.Clone(k.CompareAndSwap.GetValue())
	case *fsmpb.Op_Txn:
		for _, c := range k.Txn.GetIf() {
			c.Value = bytes.Clone(c.GetValue())
		}
		for _, branch := range [][]*fsmpb.TxnOp{k.Txn.GetThen(), k.Txn.GetElse()} {
			for _, x := range branch {
				if put := x.GetPut(); put != nil {
					put.Value = bytes.Clone(put.GetValue())
				}
			}
		}
	}
}

// writesEphemeral reports whether op writes a record that is deleted with its session.
func writesEphemeral(op *fsmpb.Op) bool {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put:
		return k.Put.GetEphemeral()
	case *fsmpb.Op_CompareAndSwap:
		return k.CompareAndSwap.GetEphemeral()
	case *fsmpb.Op_Txn:
		ephemeral := func(o *fsmpb.TxnOp) bool { return o.GetPut().GetEphemeral() }
		return slices.ContainsFunc(k.Txn.GetThen(), ephemeral) || slices.ContainsFunc(k.Txn.GetElse(), ephemeral)
	}
	return false
}

// call commits op under the session. If the cluster no longer knows the session, it ends the
// session locally.
func (s *Session) call(ctx context.Context, what string, guards []*fsmpb.Guard, op *fsmpb.Op) (*fsmpb.Result, error) {
	begin := s.seqs.begin
	if c := op.GetCancelLock(); c != nil {
		begin = func(ctx context.Context) (seq, low uint64, err error) { return s.seqs.beginCancel(ctx, c.GetSeq()) }
	}
	seq, low, err := begin(ctx)
	switch {
	case errors.Is(err, base.ErrNoSession):
		return nil, err
	case err != nil:
		return nil, s.router.GaveUp(ctx, what, false)
	}
	defer s.seqs.finish(seq)
	// Send a copy of op, because the owner may still be encoding the operation of an earlier,
	// abandoned call.
	res, err := s.router.Commit(ctx, what, &fsmpb.Op{Session: uint64(s.ID()), Seq: seq, Low: low, Guards: guards, Kind: op.Kind})
	if errors.Is(err, base.ErrNoSession) {
		s.end(base.ErrLost)
	}
	return res, err
}

package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/semaphore"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/client/admission"
)

// releaseCost is charged in advance for a grant or a session, because its release never waits.
const releaseCost = 1

// pendingCalls counts the calls in progress. Its fixed limits bound what admission never refuses: a
// burst, the calls during an outage, and waits without a deadline.
type pendingCalls struct {
	writes, acquisitions base.Quota
	writeBytes           *semaphore.Weighted
}

func (m *Manager) pendingFor(ctx context.Context) *pendingCalls {
	if callctx.IsBackground(ctx) {
		return &m.library
	}
	return &m.users
}

// refuse counts a call that would exceed a fixed limit, and returns its error.
func (m *Manager) refuse(limit int, what string) error {
	m.rt.Refusals.Add()
	return base.Overloaded(limit, what, m.shard)
}

// admit waits until the node has room for an operation. The wait ends with the view's session.
func (m *Manager) admit(ctx context.Context, v View, c admission.Call) (*admission.Ticket, error) {
	during := ctx
	if v.Session != nil {
		during = callctx.During(ctx, &v.Session.hold)
	}
	ticket, err := m.router.AdmitWrite(during, c)
	if err != nil && v.Session != nil && !v.Session.valid() {
		return nil, m.rt.SessionEndedErr()
	}
	return ticket, err
}

// admitRequest admits the proposal of an acquisition.
func (m *Manager) admitRequest(ctx context.Context, v View, r *Request) (*admission.Ticket, error) {
	if !r.Bounded {
		if err := m.waiters.Check(ctx, r.lane(), r.Wait); err != nil {
			return nil, r.refusal(err)
		}
	}
	cost := admission.CostOf(len(r.Op.GetValue())) + len(r.Op.GetNames()) + releaseCost
	return m.admit(ctx, v, admission.Call{Cost: cost, KeyHash: xxhash.Sum64String(r.Name), Ordered: true})
}

// OpenAdmitted is OpenGuarded for a user's call, which first waits until the node has room.
func (m *Manager) OpenAdmitted(ctx context.Context, guards Guards, ttl time.Duration) (*Session, error) {
	ticket, err := m.admit(ctx, View{}, admission.Call{Cost: 1 + releaseCost})
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	s, err := m.OpenGuarded(ctx, guards, ttl)
	ticket.Leave(answered(err))
	return s, err
}

func (r *Request) lane() admission.LaneID {
	return admission.LaneID{Group: int(r.Op.GetKind()), Name: r.Name}
}

// refusal returns the error for a waiter that would not get its turn in time. A caller that has set
// Wait expects ErrHeld in that case.
func (r *Request) refusal(err error) error {
	if r.Wait > 0 {
		return fmt.Errorf("%w: %w", base.ErrHeld, err)
	}
	return err
}

// answered reports whether the shard has answered an operation that ended with err.
func answered(err error) bool {
	return err == nil || errors.Is(err, base.ErrConflict) || errors.Is(err, base.ErrFenced)
}

// writeCost returns the cost of a write whose encoding has the given size.
func writeCost(op *fsmpb.Op, size int) int {
	const stepsPerCall = 4 // The steps of a transaction share most of a call's work.
	txn := op.GetTxn()
	steps := len(txn.GetIf()) + max(len(txn.GetThen()), len(txn.GetElse()))
	return admission.CostOf(size) + (steps+stepsPerCall-1)/stepsPerCall
}

// keyOf returns the key that a write changes or first tests, or nil.
func keyOf(op *fsmpb.Op) []byte {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put:
		return k.Put.GetKey()
	case *fsmpb.Op_CompareAndSwap:
		return k.CompareAndSwap.GetKey()
	case *fsmpb.Op_Add:
		return k.Add.GetKey()
	case *fsmpb.Op_Delete:
		return k.Delete.GetKey()
	}
	if conditions := op.GetTxn().GetIf(); len(conditions) > 0 {
		return conditions[0].GetKey()
	}
	return nil
}

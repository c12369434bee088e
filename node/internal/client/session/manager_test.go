package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
)

type statuses = []fsmpb.Result_Status

// lostReply in a script stands for a reply that does not arrive.
const lostReply fsmpb.Result_Status = -1

// scripted returns a manager whose shard's owner answers with the statuses in order, and then with
// OK. Sessions always open, and long polls are never answered. sent lists the operations so far.
func scripted(t *testing.T, script statuses) (m *Manager, sent func() string) {
	nodes := stub.Start(t, 2)
	var mu sync.Mutex
	var ops []string
	nodes[1].Serve(t, func(q *wire.OwnerRequest) *wire.OwnerReply {
		if q.GetOp() == nil {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		ops = append(ops, strings.TrimPrefix(fmt.Sprintf("%T", q.GetOp().GetKind()), "*fsmpb.Op_"))
		res := &fsmpb.Result{Status: fsmpb.Result_OK, Token: uint64(len(ops))}
		if q.GetOp().GetOpenSession() == nil && len(script) > 0 {
			res.Status, script = script[0], script[1:]
		}
		if res.Status == lostReply {
			return nil
		}
		return &wire.OwnerReply{Outcome: wire.Outcome_DONE, Answer: &wire.OwnerReply_Result{Result: res}}
	})
	n := nodes[0]
	_, shards := n.Shards(nil, 1)
	routers := router.NewSet(n.Runtime, n.Peers, shards)
	return NewManager(n.Runtime, n.Peers, routers.Routers[0], NewRenewer(n.Runtime, routers), nil), func() string {
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(ops[1:], " ") // without the first OpenSession
	}
}

// A write moves to a new session only if it was certainly not applied and the session is implicit.
func TestManager_Write_SessionEnds(t *testing.T) {
	for name, c := range map[string]struct {
		explicit bool
		script   statuses
		want     error
		sent     string
	}{
		"Implicit":     {false, statuses{fsmpb.Result_NO_SESSION}, nil, "Put OpenSession Put"},
		"Explicit":     {true, statuses{fsmpb.Result_NO_SESSION}, base.ErrLost, "Put"},
		"MayBeApplied": {false, statuses{lostReply, fsmpb.Result_NO_SESSION}, base.ErrUnknown, "Put Put"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, sent := scripted(t, c.script)
			var v View
			if c.explicit {
				v.Session, _ = m.Open(t.Context(), nil, time.Minute)
			}
			_, err := m.Write(t.Context(), v, "put", &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{}}})
			if !errors.Is(err, c.want) || sent() != c.sent {
				t.Errorf("%s: got %v after %q, want %v after %q", name, err, sent(), c.want, c.sent)
			}
		})
	}
}

// An acquisition that returns no grant undoes whatever it may have left in the shard.
func TestManager_Acquire_Outcomes(t *testing.T) {
	for name, c := range map[string]struct {
		request Request
		guards  []*fsmpb.Guard
		script  statuses
		want    error
		sent    string
	}{
		"Granted":       {sent: "Lock"},
		"Held":          {script: statuses{fsmpb.Result_HELD}, want: base.ErrHeld, sent: "Lock"},
		"OtherPermits":  {script: statuses{fsmpb.Result_MISMATCH}, want: base.ErrConflict, sent: "Lock"},
		"Forced":        {script: statuses{fsmpb.Result_CANCELLED}, want: base.ErrLost, sent: "Lock"},
		"SessionEnded":  {script: statuses{fsmpb.Result_NO_SESSION}, sent: "Lock OpenSession Lock"},
		"NoReply":       {script: statuses{lostReply, lostReply}, want: base.ErrUnknown, sent: "Lock Lock CancelLock"},
		"CallerGivesUp": {script: statuses{fsmpb.Result_QUEUED}, want: context.DeadlineExceeded, sent: "Lock CancelLock"},
		"WaitEnds":      {Request{Wait: time.Second}, nil, statuses{fsmpb.Result_QUEUED}, base.ErrHeld, "Lock CancelLock"},
		"HeldWithTTL":   {Request{TTL: time.Minute}, nil, statuses{fsmpb.Result_HELD}, base.ErrHeld, "Lock EndSessions"},
		"GuardEndsDuringRetry": {
			guards: []*fsmpb.Guard{{}}, script: statuses{lostReply, fsmpb.Result_OK, fsmpb.Result_FENCED},
			want: base.ErrFenced, sent: "Lock Lock Touch CancelLock",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, sent := scripted(t, c.script)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			c.request.Op = &fsmpb.Lock{}
			g, _, err := m.Acquire(ctx, View{Guards: Fixed(c.guards...)}, &c.request)
			if !errors.Is(err, c.want) || (g != nil) != (err == nil) || sent() != c.sent {
				t.Errorf("%s: got %v after %q, want %v after %q", name, err, sent(), c.want, c.sent)
			}
		})
	}
}

// Unlock ends the local trust whatever the owner answers, and lifts a needless lock-delay.
func TestGrant_Unlock_Outcomes(t *testing.T) {
	for _, c := range []struct {
		answer fsmpb.Result_Status
		want   error
		sent   string
	}{
		{fsmpb.Result_OK, nil, "Lock Unlock"},
		{lostReply, nil, "Lock Unlock Unlock"},
		{fsmpb.Result_NOT_HELD, base.ErrLost, "Lock Unlock"},
		{fsmpb.Result_NO_SESSION, base.ErrLost, "Lock Unlock EndGrace"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, sent := scripted(t, statuses{fsmpb.Result_OK, c.answer})
			g, _, err := m.Acquire(t.Context(), View{}, &Request{Op: &fsmpb.Lock{Grace: 1}})
			if err != nil {
				t.Fatal(err)
			}
			if err := g.Unlock(t.Context()); !errors.Is(err, c.want) || sent() != c.sent || g.Hold().Check() == nil {
				t.Errorf("%+v: got %v after %q, and Check returns %v", c, err, sent(), g.Hold().Check())
			}
		})
	}
}

// Only an accepted renewal extends a lease. It counts from its sending, and revives no session.
func TestRenewer_HandleAnswers(t *testing.T) {
	const s = time.Second // The TTL is 10 s, and the renewal is sent after 5 s.
	for _, c := range []struct {
		answer           wire.RenewReply_Answer
		arrives, checked time.Duration
		valid            bool
	}{
		{wire.RenewReply_RENEWED, 9 * s, 14 * s, true},
		{wire.RenewReply_RENEWED, 9 * s, 15 * s, false},
		{wire.RenewReply_RENEWED, 11 * s, 11 * s, false},
		{wire.RenewReply_NOT_OWNER, 6 * s, 9 * s, true},
		{wire.RenewReply_NOT_OWNER, 6 * s, 10 * s, false},
		{wire.RenewReply_GONE, 6 * s, 6 * s, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, _ := scripted(t, nil)
			x, err := m.Open(t.Context(), nil, 10*s)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(c.arrives)
			m.renewer.handleAnswers(renewTarget{node: stub.ID(1)}, x.openedAt+5*s, 0, []*Session{x}, []wire.RenewReply_Answer{c.answer}, "")
			time.Sleep(c.checked - c.arrives)
			if got := x.valid(); got != c.valid {
				t.Errorf("%+v: got %v", c, got)
			}
		})
	}
}

package session

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/hold"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/env"
)

// Grant is the common part of locks, permits, leaderships and job runs: one grant of one or more
// names under one token.
type Grant struct {
	hold    hold.Hold
	session *Session
	seq     uint64 // of the operation that requested the grant
	poll    uint64 // the listener's last poll that began before the grant arrived; guarded by the listener's mutex
	kind    fsmpb.Lock_Kind
	name    string // the first name, if there are several
	// graceNames lists all names of the grant if a Grace blocks them when the holder dies. It is
	// used to end that Grace after a late release.
	graceNames [][]byte
	// guards are those of the view through which the grant was acquired. Writes made through the
	// grant depend on them.
	guards           Guards
	dedicatedSession bool          // the session is dedicated to this grant
	ofProgram        bool          // the program has asked for the grant, and not the library
	attempt          uint64        // attempt number of a job
	since            time.Duration // when this node learned of the grant
	revoked          syncx.Signal  // fires when the holder is asked to release
	timer            env.Timer     // the MaxHold timer, or nil
	releaseState
}

// Hold returns the local trust in the grant.
func (g *Grant) Hold() *hold.Hold { return &g.hold }

// Session returns the session that the grant is attached to.
func (g *Grant) Session() *Session { return g.session }

// Name returns the name, or the first of several. It returns "" for a nil grant.
func (g *Grant) Name() string {
	if g == nil {
		return ""
	}
	return g.name
}

// Attempt returns the attempt number of a job's run.
func (g *Grant) Attempt() uint64 { return g.attempt }

// Revoked is closed when the holder is asked to give the grant up.
func (g *Grant) Revoked() <-chan struct{} { return g.revoked.Done() }

// Guard returns a guard that makes a write conditional on the grant.
func (g *Grant) Guard() *fsmpb.Guard {
	kind := fsmpb.Guard_LOCK
	switch g.kind {
	case fsmpb.Lock_ELECTION:
		kind = fsmpb.Guard_ELECTION
	case fsmpb.Lock_JOB:
		kind = fsmpb.Guard_JOB
	}
	return &fsmpb.Guard{Kind: kind, Name: []byte(g.name), Token: uint64(g.hold.Token())}
}

// markRemoved records that the grant no longer exists in the state machine.
func (g *Grant) markRemoved() {
	g.released.Store(true)
	g.end(base.ErrNotHeld)
	g.session.detach(g)
}

// markRemovedAndClose records that an operation removed the grant from the state machine, and
// closes the grant's dedicated session, if any, in the background.
func (g *Grant) markRemovedAndClose() {
	g.markRemoved()
	if g.dedicatedSession {
		// The goroutine stops when the session is closed or the node ends. If closing fails, the
		// session expires.
		g.session.rt.Tasks.Go(func() { _ = g.session.close(g.session.rt.Ctx) })
	}
}

// end ends the hold locally, unless it has already ended.
func (g *Grant) end(cause error) {
	if g.timer != nil {
		g.timer.Stop()
	}
	if errors.Is(cause, base.ErrNotHeld) {
		g.hold.Release()
		return
	}
	g.lose(cause)
}

// lose ends the hold against its holder's will.
func (g *Grant) lose(cause error) {
	if g.hold.End(cause) && errors.Is(cause, base.ErrLost) {
		g.session.rt.Stats.Sessions.HoldsLost.Add(1)
	}
}

// armMaxHold makes the hold end at most d from now. Zero means no limit. The owner starts its own
// timer later, when it receives the holder's acknowledgement. If the acknowledgement never arrives,
// the release that this node sends at the deadline frees the name.
func (g *Grant) armMaxHold(d time.Duration) {
	if d > 0 {
		g.hold.Until = g.session.rt.Clock.Now() + d
		g.timer = g.session.rt.Clock.AfterFunc(g.hold.Until, func() {
			g.lose(base.ErrLost)
			g.releaseLater()
		})
	}
}

// acknowledgeMaxHold notifies the owner that this node's MaxHold timer is running. The owner does
// not reclaim the grant before it has this acknowledgement.
func (g *Grant) acknowledgeMaxHold() {
	if g.hold.Until == 0 {
		return
	}
	// The goroutine stops when the owner has replied, or when the hold or the node ends.
	g.session.rt.Tasks.Go(func() {
		ctx, cancel := context.WithCancel(g.session.rt.Ctx)
		defer cancel()
		ctx = g.hold.Context(ctx)
		op := &fsmpb.Op{Kind: &fsmpb.Op_Started{Started: &fsmpb.Started{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.Token())}}}
		if _, err := g.session.call(ctx, "acknowledge grant", nil, op); err != nil {
			g.session.rt.Log.Debug("grant was not acknowledged", "shard", g.session.shard, "token", uint64(g.hold.Token()), "err", err)
		}
	})
}

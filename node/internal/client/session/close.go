package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
)

// sessionClose holds the state that is needed to close a session.
type sessionClose struct {
	closeMu        syncx.Mutex  // held by Close
	closeStage     atomic.Int32 // progress of the close; 0 before it begins
	closingAsync   atomic.Bool  // whether a background close was started
	pendingResults atomic.Int32 // job results under this session that are not yet recorded
}

// Stages of closing a session, which ends first locally and then in the log.
const (
	closeBegun     int32 = 1 + iota // ended locally, but not known to have ended in the log
	closeDoneAsync                  // ended in the log in the background; no caller has been told
	closeDone
)

// close ends the session and its grants locally, and then in the log. In the opposite order, the
// cluster could grant a lock to another node while this node still trusts it. A session whose end
// does not reach the log expires.
//
// It may be called again. With the guard of a grant, the session ends in the log only if that grant
// is still current.
func (s *Session) close(ctx context.Context, guards ...*fsmpb.Guard) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("close session: %w", syncx.Cause(ctx))
	}
	s.closeStage.CompareAndSwap(0, closeBegun)
	s.hold.Release()
	s.end(base.ErrNotHeld)
	ctx, cancel := callctx.Outliving(ctx, s.rt)
	defer cancel()
	if err := s.commitEnd(ctx, guards...); err != nil {
		return err
	}
	s.closeStage.Store(closeDone)
	return nil
}

// errGrantTaken means that the grant for which a session was opened was taken away, while the
// session lives on. The error is never returned to users, so it cannot be the cause of a context.
var errGrantTaken = errors.New("grant was taken away")

// commitEnd ends the session in the log. If the session had already ended there, as by expiry, it
// ends the Grace of the grants that were released with the session.
//
// The guard, if any, is that of the grant for which the session was opened. If only that grant has
// ended, nothing is done and the error says that the grant was taken away.
func (s *Session) commitEnd(ctx context.Context, guards ...*fsmpb.Guard) error {
	if !s.awaitResults(ctx) {
		return s.router.GaveUp(ctx, "close session", false)
	}
	id := uint64(s.ID())
	res, err := s.router.Commit(ctx, "close session", &fsmpb.Op{Guards: guards, Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{id}}}})
	// The guard also fails if an earlier attempt ended both the grant and the session. Check
	// whether the session exists to tell the cases apart.
	if err == nil && res.GetStatus() == fsmpb.Result_FENCED {
		exists := &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: id}
		res, err = s.router.Commit(ctx, "close session", &fsmpb.Op{Guards: []*fsmpb.Guard{exists}, Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
		switch {
		case err == nil && res.GetStatus() == fsmpb.Result_OK:
			return errGrantTaken
		case errors.Is(err, base.ErrNoQuorum):
			// The check did not run, but an earlier attempt may have ended the session.
			err = s.router.GaveUp(ctx, "close session", true)
		}
	}
	if err != nil || slices.Contains(res.GetExists(), true) {
		return err
	}
	s.mu.Lock()
	graced := s.graceGrants
	s.mu.Unlock()
	for batch := range slices.Chunk(graced, commit.MaxOps) { // Concurrent operations share log entries.
		errs := syncx.Map(batch, func(g *Grant) error { return g.endGrace(ctx) })
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// awaitResults waits until finished jobs are recorded. Without the session they would run again.
func (s *Session) awaitResults(ctx context.Context) bool {
	for s.pendingResults.Load() > 0 {
		if !syncx.Sleep(ctx, base.FirstPause) {
			return false
		}
	}
	return true
}

// commitExpiry ends the session in the log as if its holder had died, so lock-delays apply.
func (s *Session) commitExpiry(ctx context.Context) error {
	id := uint64(s.ID())
	// The guard lets the commit queue distinguish this operation from the owner's own expiries.
	exists := &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: id}
	end := &fsmpb.EndSessions{Ids: []uint64{id}, Expired: true}
	_, err := s.router.Commit(ctx, "abandon session", &fsmpb.Op{Guards: []*fsmpb.Guard{exists}, Kind: &fsmpb.Op_EndSessions{EndSessions: end}})
	return err
}

// expireLost ends a lost session in the log, once an owner could have expired it under the shortest
// TTL. A renewal whose answer came too late may have raised the TTL, and the session's locks would
// stay taken for that long. Like an owner, this node waits until the session's deadline has passed.
func (s *Session) expireLost(deadline time.Duration) {
	ctx, cancel := context.WithTimeout(s.rt.Ctx, s.rt.Config.Ceilings.SessionTTL)
	defer cancel()
	_, _, err := s.router.Owner(ctx)
	if err == nil && syncx.Sleep(ctx, max(s.ttl, deadline-s.rt.Clock.Now())) && s.awaitResults(ctx) {
		_ = s.commitExpiry(ctx) // After an error, the owner expires the session.
	}
}

// abandon closes the session of a node that is shutting down. Work may still run under
// its locks. So a lock with a Grace that was not released is lost, and its name stays closed for
// the Grace, as if the holder had died.
func (s *Session) abandon(ctx context.Context) error {
	s.mu.Lock()
	holds := slices.Collect(maps.Keys(s.holds))
	s.mu.Unlock()
	inUse := false
	for _, g := range holds {
		if len(g.graceNames) > 0 && g.hold.End(base.ErrLost) {
			inUse = true
		}
	}
	if inUse {
		// This ends the calls that are waiting for a grant. Grants that they received unknowingly
		// must be canceled while the session exists, because its end would close those names too.
		s.hold.Release()
		cancelCtx, cancel := context.WithTimeout(ctx, s.rt.Timing().Election)
		for syncx.Sleep(cancelCtx, base.FirstPause) && s.manager.releases.Load() > 0 {
		}
		cancel()
		s.end(base.ErrNotHeld)
		if err := s.commitExpiry(ctx); err != nil {
			return err
		}
	}
	// If the session has already ended, this reopens the names that were being released.
	return s.close(ctx)
}

// closeAsync ends the session locally at once, and in the log in the background.
func (s *Session) closeAsync() {
	if !s.closingAsync.CompareAndSwap(false, true) {
		return
	}
	s.closeStage.CompareAndSwap(0, closeBegun)
	s.hold.Release()
	s.end(base.ErrNotHeld)
	s.manager.releaseInBackground(func(ctx context.Context) {
		if err := s.commitEnd(ctx); err != nil {
			s.rt.Log.Debug("session was not closed", "shard", s.shard, "token", uint64(s.ID()), "err", err)
			return
		}
		s.closeStage.CompareAndSwap(closeBegun, closeDoneAsync)
	})
}

// closing reports whether the session was closed locally but may not have ended in the log yet.
func (s *Session) closing() bool { return s.closeStage.Load() == closeBegun }

// Close ends an explicit session for its user. If the log does not record the end before ctx ends,
// Close goes on in the background.
func (s *Session) Close(ctx context.Context) error {
	err := s.closeOnce(ctx)
	ended := s.hold.CheckStrict()
	switch {
	case err == nil:
		return nil
	case endedByHold(ctx) && s.liveOrClosing(ended):
		err = ctx.Err() // The end of another hold says nothing about this session.
	case errors.Is(err, base.ErrNotHeld) && s.closeStage.CompareAndSwap(closeDoneAsync, closeDone):
		return nil
	case errors.Is(err, base.ErrLost), errors.Is(err, base.ErrNotHeld):
		return err
	}
	s.closeAsync()
	return err
}

func (s *Session) closeOnce(ctx context.Context) error {
	if errors.Is(s.hold.CheckStrict(), base.ErrLost) {
		return fmt.Errorf("close session: %w", base.ErrLost)
	}
	ctx, end, err := callctx.Begin(ctx, s.rt, true)
	if err != nil {
		return fmt.Errorf("close session: %w", err)
	}
	defer end()
	if err := s.closeMu.Lock(ctx); err != nil {
		return fmt.Errorf("close session: %w", err)
	}
	defer s.closeMu.Unlock()
	if err := s.hold.CheckStrict(); err != nil && !(errors.Is(err, base.ErrNotHeld) && s.closing()) {
		return fmt.Errorf("close session: %w", err)
	}
	return s.close(ctx)
}

// liveOrClosing reports whether a session that has ended with the given cause, if any, was not lost.
func (s *Session) liveOrClosing(ended error) bool {
	return ended == nil || errors.Is(ended, base.ErrNotHeld) && s.closing()
}

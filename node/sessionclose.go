package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// sessionClose holds the state that is needed to close a session.
type sessionClose struct {
	closes  atomic.Int32 // progress of the close; 0 before it begins
	later   atomic.Bool  // whether a background close was started
	records atomic.Int32 // job results under this session that are not yet recorded
}

// Stages of closing a session, which ends first locally and then in the log.
const (
	closeBegun int32 = 1 + iota // ended locally, but not known to have ended in the log
	closeQuiet                  // ended in the log in the background; no caller has been told
	closeDone
)

// close ends the session and its grants locally, and then in the log. In the opposite order, the
// cluster could grant a lock to another node while this node still trusts it. A session whose end
// does not reach the log expires.
//
// It may be called again. With the guard of a grant, the session ends in the log only if that grant
// is still current.
func (s *session) close(ctx context.Context, guards ...*fsmpb.Guard) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("close session: %w", context.Cause(ctx))
	}
	s.closes.CompareAndSwap(0, closeBegun)
	s.hold.release()
	s.end(ErrNotHeld)
	ctx, cancel := s.g.n.outliving(ctx)
	defer cancel()
	if err := s.logEnd(ctx, guards...); err != nil {
		return err
	}
	s.closes.Store(closeDone)
	return nil
}

// errTaken means that the grant for which a session was opened was taken away, while the session
// lives on. The error is never returned to users, so it cannot be the cause of a context.
var errTaken = errors.New("grant was taken away")

// logEnd ends the session in the log. If the session had already ended there, as by expiry, it ends
// the Grace of the grants that were released with the session.
//
// The guard, if any, is that of the grant for which the session was opened. If only that grant has
// ended, nothing is done and the error says that the grant was taken away.
func (s *session) logEnd(ctx context.Context, guards ...*fsmpb.Guard) error {
	// Wait until finished jobs are recorded. Without the session they would run again.
	for s.records.Load() > 0 {
		if !sleep(ctx, firstPause) {
			return s.g.gaveUp(ctx, "close session", false)
		}
	}
	id := uint64(s.id())
	res, err := s.g.call(ctx, "close session", &fsmpb.Op{Guards: guards, Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{id}}}})
	// The guard also fails if an earlier attempt ended both the grant and the session. Check
	// whether the session exists to tell the cases apart.
	if err == nil && res.GetStatus() == fsmpb.Result_FENCED {
		there := &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: id}
		res, err = s.g.call(ctx, "close session", &fsmpb.Op{Guards: []*fsmpb.Guard{there}, Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
		switch {
		case err == nil && res.GetStatus() == fsmpb.Result_OK:
			return errTaken
		case errors.Is(err, ErrNoQuorum):
			// The check did not run, but an earlier attempt may have ended the session.
			err = s.g.gaveUp(ctx, "close session", true)
		}
	}
	if err != nil || slices.Contains(res.GetExists(), true) {
		return err
	}
	s.mu.Lock()
	graced := s.graced
	s.mu.Unlock()
	for some := range slices.Chunk(graced, maxGather) { // Concurrent operations share log entries.
		var wg sync.WaitGroup
		errs := make([]error, len(some))
		for i, g := range some {
			wg.Go(func() { errs[i] = g.reopen(ctx) }) // Stops when answered or when ctx ends.
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// abandon closes the session of a node that is shutting down. Nothing has waited for the work under
// its locks. So a lock with a Grace that was not released is lost, and its name stays closed for
// the Grace, as if the holder had died.
func (s *session) abandon(ctx context.Context) error {
	s.mu.Lock()
	holds := slices.Collect(maps.Keys(s.holds))
	s.mu.Unlock()
	inUse := false
	for _, g := range holds {
		if len(g.graced) > 0 && g.hold.end(ErrLost) {
			inUse = true
		}
	}
	if inUse {
		// This ends the calls that are waiting for a grant. Grants that they received unknowingly
		// must be canceled while the session exists, because its end would close those names too.
		s.hold.release()
		undoing, cancel := context.WithTimeout(ctx, s.g.n.c.ElectionTimeout)
		for sleep(undoing, firstPause) && s.g.returns.Load() > 0 {
		}
		cancel()
		s.end(ErrNotHeld)
		id := uint64(s.id())
		// The guard lets the commit queue distinguish this operation from the owner's own expiries.
		there := &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: id}
		end := &fsmpb.EndSessions{Ids: []uint64{id}, Expired: true}
		if _, err := s.g.call(ctx, "abandon session", &fsmpb.Op{Guards: []*fsmpb.Guard{there}, Kind: &fsmpb.Op_EndSessions{EndSessions: end}}); err != nil {
			return err
		}
	}
	// If the session has already ended, this reopens the names that were being released.
	return s.close(ctx)
}

// closeLater ends the session locally at once, and in the log in the background.
func (s *session) closeLater() {
	if !s.later.CompareAndSwap(false, true) {
		return
	}
	s.closes.CompareAndSwap(0, closeBegun)
	s.hold.release()
	s.end(ErrNotHeld)
	s.g.returning(func(ctx context.Context) {
		if err := s.logEnd(ctx); err != nil {
			s.g.n.aside().Debug("session was not closed", "shard", s.g.id, "token", uint64(s.id()), "err", err)
			return
		}
		s.closes.CompareAndSwap(closeBegun, closeQuiet)
	})
}

// closing reports whether the session was closed locally but may not have ended in the log yet.
func (s *session) closing() bool { return s.closes.Load() == closeBegun }

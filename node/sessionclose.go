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

// sessionClose is what there is to know when a session is closed.
type sessionClose struct {
	closes  atomic.Int32 // how far that has come, see closeBegun
	later   atomic.Bool  // it is being closed in the background, or was
	records atomic.Int32 // results of runs under it that are still to be recorded
}

// How far a session is closed: its end here, and then in the log.
const (
	closeBegun int32 = 1 + iota // it has ended here, and that is not known to be in the log
	closeQuiet                  // that came into the log in the background, and nobody has asked since
	closeDone
)

// close ends the session here, with all that hangs on it, and then in the log: the other way round the cluster could grant a lock to another
// while this node still trusts it. What the log does not hear of runs out; close may be called again. guards: see logEnd.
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

// errTaken: the grant that a session is for was taken away, and the session goes on. It never leaves the package, so it is no ctx's cause.
var errTaken = errors.New("grant was taken away")

// logEnd ends the session in the log. If that had ended there before, as one that was not heard of for too long, the names of what was given back with it are opened.
// With the guard of the grant that it is for, it does nothing and returns errTaken if that had ended alone.
func (s *session) logEnd(ctx context.Context, guards ...*fsmpb.Guard) error {
	for s.records.Load() > 0 { // of work that is done: without the session it would be done again
		if !sleep(ctx, firstPause) {
			return s.g.gaveUp(ctx, "close session", false)
		}
	}
	id := uint64(s.id())
	res, err := s.g.call(ctx, "close session", &fsmpb.Op{Guards: guards, Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{id}}}})
	if err == nil && res.GetStatus() == fsmpb.Result_FENCED { // also if an attempt before has ended both: that the session is there tells them apart
		there := &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: id}
		res, err = s.g.call(ctx, "close session", &fsmpb.Op{Guards: []*fsmpb.Guard{there}, Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
		switch {
		case err == nil && res.GetStatus() == fsmpb.Result_OK:
			return errTaken
		case errors.Is(err, ErrNoQuorum): // it was not asked; but the session may have been ended before
			err = s.g.gaveUp(ctx, "close session", true)
		}
	}
	if err != nil || slices.Contains(res.GetExists(), true) {
		return err
	}
	s.mu.Lock()
	graced := s.graced
	s.mu.Unlock()
	for some := range slices.Chunk(graced, maxGather) { // which share entries
		var wg sync.WaitGroup
		errs := make([]error, len(some))
		for i, g := range some {
			wg.Go(func() { errs[i] = g.reopen(ctx) }) // stops when answered, or with ctx
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// abandon is close for a node that leaves. Nobody has waited for the work under a lock: if it has a Grace and was not given back, it is lost, and its name stays closed for that, as if
// its holder had died.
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
		s.hold.release() // ends the calls that wait for a grant. What they got unheard is to be cancelled while the session is there: its end would close those names, too
		undoing, cancel := context.WithTimeout(ctx, s.g.n.c.ElectionTimeout)
		for sleep(undoing, firstPause) && s.g.returns.Load() > 0 {
		}
		cancel()
		s.end(ErrNotHeld)
		id := uint64(s.id())
		there := &fsmpb.Guard{Kind: fsmpb.Guard_SESSION, Token: id} // by which the queue tells it from what the owner ends, see concerns
		end := &fsmpb.EndSessions{Ids: []uint64{id}, Expired: true}
		if _, err := s.g.call(ctx, "abandon session", &fsmpb.Op{Guards: []*fsmpb.Guard{there}, Kind: &fsmpb.Op_EndSessions{EndSessions: end}}); err != nil {
			return err
		}
	}
	return s.close(ctx) // if that is done it opens the names of what was being given back
}

// closeLater ends the session here, and in the log in the background.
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

// closing says whether close was called and the log may not have heard of it.
func (s *session) closing() bool { return s.closes.Load() == closeBegun }

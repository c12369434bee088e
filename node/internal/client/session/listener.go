package session

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxEarlyNotices is the number of notices that a listener keeps for unknown grants. Most of them
// concern grants that have already been released.
const maxEarlyNotices = 1024

// noticeListener receives the notices that a shard's owner sends to this node's holders. It runs
// while the node holds a grant in the shard.
//
// A notice can arrive before the reply that announces its grant, so notices for unknown grants are
// kept for a while. A new round begins whenever notices are discarded, or may have been missed
// because no listener was running or the owner changed. A grant that was requested in an earlier
// round may already have ended, so the listener asks the owner about it.
type noticeListener struct {
	*scope
	// queued counts the calls that wait in a queue. A running listener stays for them, because each
	// restart has the owner list all of the node's grants.
	queued atomic.Int64

	mu     sync.Mutex // guards the fields below
	grants map[fsm.Token]*Grant
	// early holds the notices for grants that are not known yet. The value says whether the grant
	// has ended.
	early   map[fsm.Token]bool
	unsure  map[fsm.Token]bool // grants for which a notice may have been missed
	rounds  uint64             // number of rounds that have begun
	polls   uint64             // number of polls that have begun
	newest  fsm.Token          // the highest token of any grant so far
	stop    context.CancelFunc // cancels the current poll; nil if none may be interrupted
	running bool
}

func (w *noticeListener) init(m *Manager) {
	w.scope = m.scope
	w.grants, w.early, w.unsure = map[fsm.Token]*Grant{}, map[fsm.Token]bool{}, map[fsm.Token]bool{}
}

// round returns the current round. It must be read before a grant is requested.
func (w *noticeListener) round() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rounds
}

// nextRoundLocked begins a new round.
func (w *noticeListener) nextRoundLocked() {
	w.rounds++
	clear(w.early)
}

// add starts listening for a grant that was requested in the given round. It returns false if an
// earlier notice says that the grant has already ended.
func (w *noticeListener) add(g *Grant, round uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := g.hold.Token()
	w.grants[t] = g
	w.newest = max(w.newest, t)
	g.poll = w.polls
	if ended, ok := w.early[t]; ok {
		delete(w.early, t)
		w.notifyLocked(g, ended)
		if ended {
			return false
		}
	}
	if round != w.rounds {
		w.unsure[t] = true
		if w.stop != nil {
			w.stop()
		}
	}
	if !w.running {
		// The goroutine stops when no grant is held or awaited, or the node ends.
		w.running = w.rt.Tasks.Go(w.run)
	}
	return true
}

func (w *noticeListener) remove(g *Grant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dropLocked(g.hold.Token())
}

func (w *noticeListener) dropLocked(t fsm.Token) {
	delete(w.grants, t)
	delete(w.unsure, t)
}

func (w *noticeListener) notifyLocked(g *Grant, ended bool) {
	if !ended {
		g.revoked.Fire()
		return
	}
	w.dropLocked(g.hold.Token())
	g.end(base.ErrLost)
}

// beginPoll prepares a poll, and returns its context. If notices may have been missed for some grants,
// it returns those, and the poll asks only about them. newest covers every grant that is known now. If
// there are no grants and none is awaited, it returns a nil context, and the listener stops.
func (w *noticeListener) beginPoll() (ctx context.Context, cancel context.CancelFunc, unsure map[fsm.Token]bool, newest fsm.Token) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.grants) == 0 && w.queued.Load() == 0 {
		w.running = false
		w.nextRoundLocked()
		return nil, nil, nil, 0
	}
	ctx, cancel = context.WithCancel(w.rt.Ctx)
	w.polls++
	if len(w.unsure) > 0 {
		unsure = w.unsure
		w.unsure = map[fsm.Token]bool{}
	} else {
		w.stop = cancel
	}
	return ctx, cancel, unsure, w.newest
}

// operationsOf returns the operations that requested the grants. It returns nil, which asks about
// all grants, if they are too many to name.
func (w *noticeListener) operationsOf(tokens map[fsm.Token]bool) (ops []*wire.Await) {
	if len(tokens) > maxEarlyNotices {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for t := range tokens {
		op := &wire.Await{} // A grant that was released meanwhile matches nothing.
		if g := w.grants[t]; g != nil {
			op.Session, op.Seq = uint64(g.session.ID()), g.seq
		}
		ops = append(ops, op)
	}
	return ops
}

// endPoll records that no poll is in progress.
func (w *noticeListener) endPoll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stop = nil
}

// needed reports whether a grant is held or awaited.
func (w *noticeListener) needed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.grants) > 0 || w.queued.Load() > 0
}

func (w *noticeListener) run() {
	q := &wire.Listen{Node: w.rt.ID.Node}
	for idle := false; ; {
		ctx, cancel, unsure, newest := w.beginPoll()
		if ctx == nil {
			return
		}
		if idle && unsure == nil {
			w.router.ParkListen(ctx, q, w.needed)
			w.endPoll()
			cancel()
			idle = false
			continue
		}
		ask := q
		if unsure != nil {
			// A request without a cursor returns what is held.
			ask = &wire.Listen{Node: q.Node, Only: w.operationsOf(unsure)}
		}
		ask.Newest = uint64(newest)
		answer, _, err := w.router.Ask(ctx, "listen for notices", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Listen{Listen: ask}})
		w.endPoll()
		cancel()
		reply := answer.GetNotices()
		idle = err == nil && !reply.GetResync() && len(reply.GetNotices()) == 0
		switch {
		case err != nil && w.rt.Ctx.Err() != nil:
			return // The node is closing.
		case err != nil: // The poll was interrupted.
		case unsure != nil:
			w.handleReply(unsure, &wire.Notices{Resync: true, Held: reply.GetHeld(), Revoke: reply.GetRevoke()}, false)
		default:
			q.Epoch, q.Cursor = reply.GetEpoch(), reply.GetCursor()
			w.handleReply(nil, reply, reply.GetResync())
		}
	}
}

// handleReply processes the reply to a poll about the grants in asked. gap says that notices were missed,
// and the reply is then about all grants that were known when the poll began.
func (w *noticeListener) handleReply(asked map[fsm.Token]bool, reply *wire.Notices, gap bool) {
	forgetEnded(w.notifyHolders(asked, reply, gap))
}

// notifyHolders notifies the holders and returns the grants that have ended.
func (w *noticeListener) notifyHolders(asked map[fsm.Token]bool, reply *wire.Notices, gap bool) (ended []*Grant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if gap {
		w.nextRoundLocked()
		asked = make(map[fsm.Token]bool, len(w.grants))
		for t, g := range w.grants {
			if g.poll < w.polls {
				asked[t] = true
			} else { // The grant arrived during the poll, and the reply may predate it.
				w.unsure[t] = true
			}
		}
	}
	for _, n := range reply.GetNotices() {
		if g := w.grants[fsm.Token(n.GetToken())]; g != nil {
			w.notifyLocked(g, n.GetEnded())
			if n.GetEnded() {
				ended = append(ended, g)
			}
		} else {
			w.addEarlyLocked(fsm.Token(n.GetToken()), n.GetEnded())
		}
	}
	if reply.GetResync() {
		ended = append(ended, w.resyncLocked(asked, reply)...)
	}
	return ended
}

func (w *noticeListener) addEarlyLocked(t fsm.Token, ended bool) {
	if len(w.early) >= maxEarlyNotices {
		w.nextRoundLocked()
	}
	w.early[t] = ended
}

// resyncLocked compares the local grants with the owner's full list of held grants. It notifies
// the holders and returns the grants that have ended.
func (w *noticeListener) resyncLocked(asked map[fsm.Token]bool, reply *wire.Notices) (ended []*Grant) {
	for _, t := range reply.GetHeld() {
		delete(asked, fsm.Token(t))
	}
	for t := range asked { // These grants were held before the poll and are no longer in the state.
		if g := w.grants[t]; g != nil {
			w.notifyLocked(g, true)
			ended = append(ended, g)
		}
	}
	for _, t := range reply.GetRevoke() {
		if g := w.grants[fsm.Token(t)]; g != nil {
			w.notifyLocked(g, false)
		}
	}
	return ended
}

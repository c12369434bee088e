package node

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxEarly is the number of notices that a listener keeps for unknown grants. Most of them concern
// grants that have already been released.
const maxEarly = 1024

// listener receives the notices that a shard's owner sends to this node's holders. It runs while
// the node holds a grant in the shard.
//
// A notice can arrive before the reply that announces its grant, so notices for unknown grants are
// kept for a while. A new round begins whenever notices are discarded, or may have been missed
// because no listener was running or the owner changed. A grant that was requested in an earlier
// round may already have ended, so the listener asks the owner about it.
type listener struct {
	g *group

	mu     sync.Mutex // guards the fields below
	grants map[Token]*grant
	// early holds the notices for grants that are not known yet. The value says whether the grant
	// has ended.
	early   map[Token]bool
	unsure  map[Token]bool     // grants for which a notice may have been missed
	rounds  uint64             // number of rounds that have begun
	stop    context.CancelFunc // cancels the current poll; nil if none may be interrupted
	running bool
}

func (w *listener) init(g *group) {
	w.g, w.grants, w.early, w.unsure = g, map[Token]*grant{}, map[Token]bool{}, map[Token]bool{}
}

// round returns the current round. It must be read before a grant is requested.
func (w *listener) round() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rounds
}

// nextLocked begins a new round.
func (w *listener) nextLocked() {
	w.rounds++
	clear(w.early)
}

// add starts listening for a grant that was requested in the given round. It returns false if an
// earlier notice says that the grant has already ended.
func (w *listener) add(g *grant, round uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := g.hold.token
	w.grants[t] = g
	if ended, ok := w.early[t]; ok {
		delete(w.early, t)
		w.tellLocked(g, ended)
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
		// The goroutine stops when no grant is left or the node ends.
		w.running = w.g.n.life.tasks.spawn(w.run)
	}
	return true
}

func (w *listener) remove(g *grant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dropLocked(g.hold.token)
}

func (w *listener) dropLocked(t Token) {
	delete(w.grants, t)
	delete(w.unsure, t)
}

func (w *listener) tellLocked(g *grant, ended bool) {
	if !ended {
		g.revoked.fire()
		return
	}
	w.dropLocked(g.hold.token)
	g.end(ErrLost)
}

// begin prepares a poll. It returns the poll's context and the grants that are known before it is
// sent. If notices may have been missed for some grants, it returns only those. If there are no
// grants, it returns a nil context, and the listener stops.
func (w *listener) begin() (ctx context.Context, cancel context.CancelFunc, before map[Token]bool, unsure bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.grants) == 0 {
		w.running = false
		w.nextLocked()
		return nil, nil, nil, false
	}
	ctx, cancel = context.WithCancel(w.g.n.life.ctx)
	if len(w.unsure) > 0 {
		before, w.unsure = w.unsure, map[Token]bool{}
		return ctx, cancel, before, true
	}
	w.stop = cancel
	before = make(map[Token]bool, len(w.grants))
	for t := range w.grants {
		before[t] = true
	}
	return ctx, cancel, before, false
}

// asked records that no poll is in progress.
func (w *listener) asked() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stop = nil
}

func (w *listener) run() {
	q := &wire.Listen{Node: w.g.n.ID()}
	for {
		ctx, cancel, before, unsure := w.begin()
		if ctx == nil {
			return
		}
		ask := q
		if unsure {
			// A request without a cursor returns everything that is held.
			ask = &wire.Listen{Node: q.Node}
		}
		answer, _, err := w.g.ask(ctx, "listen for notices", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Listen{Listen: ask}})
		w.asked()
		cancel()
		reply := answer.GetNotices()
		switch {
		case err != nil && w.g.n.life.ctx.Err() != nil:
			return // The node is closing.
		case err != nil: // The poll was interrupted.
		case unsure:
			w.hear(before, &wire.Notices{Resync: true, Held: reply.GetHeld(), Revoke: reply.GetRevoke()}, false)
		default:
			q.Epoch, q.Cursor = reply.GetEpoch(), reply.GetCursor()
			w.hear(before, reply, reply.GetResync())
		}
	}
}

// hear processes the reply to a poll. The set before holds the grants that were known when the poll
// began, and gap says whether notices were missed.
//
// A grant that is being released may have ended through that very release. The release is still
// waiting for its reply and needs the grant's dedicated session until then, so closing the session
// is left to the release.
func (w *listener) hear(before map[Token]bool, reply *wire.Notices, gap bool) {
	for _, g := range w.told(before, reply, gap) {
		if !g.own || g.hold.state.Load() != holdReleased {
			g.over()
		}
	}
}

// told notifies the holders and returns the grants that have ended.
func (w *listener) told(before map[Token]bool, reply *wire.Notices, gap bool) (ended []*grant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if gap {
		w.nextLocked()
		for t := range w.grants {
			if !before[t] { // The grant arrived during the poll, and the reply may predate it.
				w.unsure[t] = true
			}
		}
	}
	for _, n := range reply.GetNotices() {
		if g := w.grants[Token(n.GetToken())]; g != nil {
			w.tellLocked(g, n.GetEnded())
			if n.GetEnded() {
				ended = append(ended, g)
			}
		} else {
			w.earlyLocked(Token(n.GetToken()), n.GetEnded())
		}
	}
	if reply.GetResync() {
		ended = append(ended, w.compareLocked(before, reply)...)
	}
	return ended
}

func (w *listener) earlyLocked(t Token, ended bool) {
	if len(w.early) >= maxEarly {
		w.nextLocked()
	}
	w.early[t] = ended
}

// compareLocked compares the local grants with the owner's full list of held grants. It notifies
// the holders and returns the grants that have ended.
func (w *listener) compareLocked(before map[Token]bool, reply *wire.Notices) (ended []*grant) {
	for _, t := range reply.GetHeld() {
		delete(before, Token(t))
	}
	for t := range before { // These grants were held before the poll and are no longer in the state.
		if g := w.grants[t]; g != nil {
			w.tellLocked(g, true)
			ended = append(ended, g)
		}
	}
	for _, t := range reply.GetRevoke() {
		if g := w.grants[Token(t)]; g != nil {
			w.tellLocked(g, false)
		}
	}
	return ended
}

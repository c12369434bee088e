package node

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxNotices is the number of notices that an owner retains for nodes that poll late. A node that
// falls further behind resynchronizes all of its grants.
const maxNotices = 4096

// notice is an owner's message to a holder. It says that a grant was released by force, or that the
// holder is asked to release it.
type notice struct {
	node  string
	token fsm.Token
	ended bool
}

// notices is an owner's list of recent notices, numbered from 1.
type notices struct {
	changed change

	mu   sync.Mutex // guards the fields below
	base uint64     // number of the last notice that was dropped
	list []notice
}

// add appends a notice and wakes the listeners. It is called from an apply worker.
func (w *notices) add(n notice) {
	w.mu.Lock()
	if len(w.list) == maxNotices {
		w.base += maxNotices / 2
		w.list = append(w.list[:0], w.list[maxNotices/2:]...)
	}
	w.list = append(w.list, n)
	w.mu.Unlock()
	w.changed.change()
}

// since returns the node's notices after cursor, and the next cursor. If ok is false, the cursor is
// outside the retained notices and some may have been missed.
func (w *notices) since(cursor uint64, node string) (found []*wire.Notice, next uint64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next = w.base + uint64(len(w.list))
	if cursor < w.base || cursor > next {
		return nil, next, false
	}
	for _, n := range w.list[cursor-w.base:] {
		if n.node == node {
			found = append(found, &wire.Notice{Token: uint64(n.token), Ended: n.ended})
		}
	}
	return found, next, true
}

// listen serves a long poll for notices. It returns when there is a notice for the node or when the
// poll times out. It returns nil if ctx ends first.
func (o *ownership) listen(ctx context.Context, q *wire.Listen) *wire.Notices {
	reply := &wire.Notices{Epoch: uint64(o.token)}
	t := time.NewTimer(awaitTime)
	defer t.Stop()
	for {
		changed := o.notices.changed.next()
		found, next, ok := o.notices.since(q.GetCursor(), q.GetNode())
		reply.Notices, reply.Cursor = found, next
		if !ok || q.GetEpoch() != uint64(o.token) {
			o.resync(q.GetNode(), reply)
		}
		if len(found) > 0 || reply.GetResync() {
			return reply
		}
		select {
		case <-changed:
			continue
		case <-t.C:
		case <-o.done:
		case <-ctx.Done():
			return nil
		}
		return reply
	}
}

// resync puts all grants of the node's sessions into the reply. The grants are read after the
// reply's cursor, so no change is missed.
func (o *ownership) resync(node string, reply *wire.Notices) {
	reply.Resync, reply.Notices = true, nil
	m := o.l.machine.Load()
	for _, id := range m.SessionsOf(node) {
		for _, l := range m.Holds(id) {
			for _, h := range l.Holders {
				reply.Held = append(reply.Held, uint64(h.Token))
				if h.RevokeRequested {
					reply.Revoke = append(reply.Revoke, uint64(h.Token))
				}
			}
		}
	}
}

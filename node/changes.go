package node

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// pageRecords is the maximum number of records or changes in a page. A page also ends when it
// reaches its byte limit, but the first item always fits.
const pageRecords = 1000

// patience is an adaptive timeout for attempts that are repeated until they succeed. It doubles
// after each round without a reply, and shrinks again once replies arrive within half of it.
type patience struct{ least, most, limit time.Duration }

func newPatience(least, most time.Duration) patience { return patience{least, max(least, most), least} }

// note adjusts the timeout to the result and duration of a round.
func (p *patience) note(err error, took time.Duration) {
	switch {
	case err != nil:
		p.limit = min(2*p.limit, p.most)
	case took < p.limit/2:
		p.limit = max(p.limit/2, p.least)
	}
}

// changes answers q from the local replica or from any remote replica. Replicas that are out of
// sync, local or remote, are the last resort. Each attempt has the given timeout. The page may be
// empty.
func (g *group) changes(ctx context.Context, q *wire.ChangesRequest, limit time.Duration) (*wire.ChangesPage, error) {
	if !g.deaf() {
		if page := g.changesHere(ctx, q); page != nil {
			return page, nil
		}
	} else if page := g.backlog(q); page != nil {
		return page, nil
	}
	q.Header, q.Shard = g.n.header(), uint32(g.id)
	err := ErrNoQuorum
	var lonely *wire.ChangesPage
	for _, node := range g.sources() {
		reply := &wire.ChangesReply{}
		actx, cancel := context.WithTimeout(ctx, limit)
		failed := g.n.ask(actx, node, wire.MethodChanges, q, reply)
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case failed != nil:
			err = failed
		case reply.GetOutcome() == wire.Outcome_DONE:
			g.source.Store(&node)
			return reply.GetPage(), nil
		case reply.GetOutcome() == wire.Outcome_UNKNOWN && (lonely == nil || reply.GetPage().GetRevision() > lonely.GetRevision()):
			lonely = reply.GetPage()
		}
	}
	if lonely != nil {
		q.Wait = 0 // The remote replica has already waited.
	}
	if page := g.changesHere(ctx, q); page != nil && page.GetRevision() >= lonely.GetRevision() {
		return page, nil
	}
	if lonely != nil {
		return lonely, nil
	}
	return nil, err
}

// backlog returns a page of changes that the out-of-sync local replica has and the caller has not
// seen, or nil if there are none. There may be many such pages, and trying unreachable nodes before
// each one would be slow.
func (g *group) backlog(q *wire.ChangesRequest) *wire.ChangesPage {
	m := g.machine()
	if m == nil || q.GetFrom() == 0 {
		return nil
	}
	if page := changesOf(m, q); page != nil && page.GetCompacted() == 0 && (len(page.GetChanges()) > 0 || page.GetNext() <= page.GetRevision()) {
		return page
	}
	return nil
}

// machine returns the state machine of the local replica, or nil if there is no replica or it is
// not open yet.
func (g *group) machine() *fsm.Machine {
	if l := g.here(); l != nil {
		return l.machine.Load()
	}
	return nil
}

// deaf reports whether this node may be missing the shard's commits. That is the case if there is
// no local replica, or if the replica has applied nothing yet (like one that was just created), is
// partitioned, or is waiting for a stalled disk.
func (g *group) deaf() bool {
	l, m := g.here(), g.machine()
	return l == nil || m == nil || m.Applied() == 0 || l.cut.Load() || g.n.disk.stalled.Load()
}

// noteHearing updates whether the local replica receives the shard's commits. The replica is out of
// sync if it has had no leader that it can reply to for longer than an election takes. It stays so
// until it has caught up, and it must also catch up after it is opened. A non-voting replica never
// reports a missing leader, so it always counts as out of sync.
//
// When the state changes, watchers are woken so that they switch to a remote replica or back to the
// local one.
func (l *local) noteHearing() {
	host := l.g.n.disk.host
	silent := func() bool { return l.now()-time.Duration(l.met.Load()) > 2*l.g.n.c.ElectionTimeout }
	leader, _ := host.Leader(l.g.id)
	if leader != 0 {
		l.led.Store(int64(l.now()))
	}
	if l.answers(leader) {
		if leader != l.replica && silent() {
			// The replica was partitioned and must catch up again. It may need a snapshot, which it
			// rejects while its disk is nearly full.
			l.up.Store(false)
		}
		l.met.Store(int64(l.now()))
		if !l.up.Load() && l.asks.CompareAndSwap(false, true) {
			l.g.n.life.tasks.spawn(func() { // The goroutine stops within an election timeout.
				defer l.asks.Store(false)
				if host.Read(l.g.n.life.ctx, l.g.id, l.g.n.c.ElectionTimeout) == nil {
					l.up.Store(true)
					l.leaderChanged()
				}
			})
		}
	}
	if !l.votes.Load() && host.Voters(l.g.id)[l.replica] != "" {
		l.votes.Store(true)
	}
	cut := !l.up.Load() || !l.votes.Load() || silent()
	if l.cut.Swap(cut) != cut {
		l.g.feed.all(0, 0)
	}
}

// answers reports whether the local replica can reply to the leader, where 0 means no leader. A
// leader that gets no replies never resends lost entries, without which the replica accepts nothing
// newer. Meanwhile the leader's heartbeats keep the replica from starting an election.
func (l *local) answers(leader uint64) bool {
	node := l.g.nodeOf(leader)
	return leader == l.replica || leader != 0 && (node == "" || l.g.n.disk.host.Reaches(node))
}

// changesFor answers q for another node.
func (g *group) changesFor(ctx context.Context, q *wire.ChangesRequest) *wire.ChangesReply {
	page := g.changesHere(ctx, q)
	if page == nil {
		return &wire.ChangesReply{Outcome: wire.Outcome_NOT_OWNER}
	}
	// The caller should prefer a replica that is in sync.
	if leader, _ := g.n.disk.host.Leader(g.id); leader == 0 || g.deaf() {
		return &wire.ChangesReply{Outcome: wire.Outcome_UNKNOWN, Page: page}
	}
	return &wire.ChangesReply{Outcome: wire.Outcome_DONE, Page: page}
}

// sources returns the other nodes with a replica in the order in which to try them: the node that
// answered last, nodes in this node's zone, the remaining live nodes, and finally nodes that gossip
// does not report as alive.
func (g *group) sources() []string {
	ranks := make([][]string, 4)
	last := g.source.Load()
	for _, r := range g.present() {
		id := r.GetNode()
		m, known := g.n.net.gossip.Member(id)
		rank := 2
		switch {
		case id == g.n.ID():
			continue
		case !known || !g.n.alive(id):
			rank = 3
		case last != nil && *last == id:
			rank = 0
		case m.Zone == g.n.c.Zone:
			rank = 1
		}
		ranks[rank] = append(ranks[rank], id)
	}
	var out []string
	for _, ids := range ranks {
		out = append(out, ids...)
	}
	return out
}

// changesHere answers q from the local replica, long-polling for the first change if q asks for
// that. It returns nil if no local replica can answer.
func (g *group) changesHere(ctx context.Context, q *wire.ChangesRequest) *wire.ChangesPage {
	m := g.machine()
	if m == nil {
		return nil
	}
	page := changesOf(m, q)
	if q.GetWait() <= 0 || page == nil || len(page.GetChanges()) > 0 || page.GetCompacted() != 0 || q.GetFrom() == 0 {
		return page
	}
	wait := min(time.Duration(q.GetWait()), awaitTime)
	// Do not wait on the feed. It would poll other nodes, which may in turn poll this one.
	if g.deaf() {
		sleep(ctx, wait)
		return changesOf(m, q)
	}
	w := g.feed.join(string(q.GetPrefix()))
	defer w.leave()
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		next := w.change()
		page = changesOf(m, q)
		if page == nil || len(page.GetChanges()) > 0 || page.GetCompacted() != 0 {
			return page
		}
		select {
		case <-next.come:
		case <-t.C:
			return page
		case <-ctx.Done():
			return page
		}
	}
}

// changesOf reads a page of changes, or returns nil if the state cannot be read. A replica that has
// not reached the requested revision returns an empty page.
func changesOf(m *fsm.Machine, q *wire.ChangesRequest) *wire.ChangesPage {
	if q.GetFrom() == 0 {
		r := uint64(m.Revision())
		return &wire.ChangesPage{Next: r + 1, Revision: r}
	}
	var compacted *fsm.CompactedError
	page, err := m.Changes(fsm.ChangesQuery{Prefix: q.GetPrefix(), From: Revision(q.GetFrom()), Skip: q.GetSkip(), Limit: pageRecords, Bytes: pageBytes, KeysOnly: q.GetKeysOnly()})
	switch {
	case errors.As(err, &compacted):
		return &wire.ChangesPage{Revision: uint64(m.Revision()), Compacted: uint64(compacted.Oldest)}
	case errors.Is(err, fsm.ErrFuture):
		return &wire.ChangesPage{Next: q.GetFrom(), Skip: q.GetSkip(), Revision: uint64(m.Revision())}
	case err != nil:
		return nil
	}
	return wirePage(page, q.GetKeysOnly())
}

func wirePage(page fsm.ChangePage, keysOnly bool) *wire.ChangesPage {
	out := &wire.ChangesPage{Next: uint64(page.Next), Skip: page.Skip, Revision: uint64(page.Revision), Changes: make([]*wire.Change, len(page.Changes))}
	for i, c := range page.Changes {
		out.Changes[i] = wireChange(c, keysOnly)
	}
	return out
}

func wireChange(c fsm.Change, keyOnly bool) *wire.Change {
	if keyOnly {
		return &wire.Change{Revision: uint64(c.Revision), Record: &fsmpb.Record{Key: c.Record.Key}}
	}
	out := &wire.Change{Revision: uint64(c.Revision), At: c.At, Deleted: c.Deleted, Record: wireRecord(&c.Record)}
	if c.Prev != nil {
		out.Prev = wireRecord(c.Prev)
	}
	return out
}

func wireRecord(r *fsm.Record) *fsmpb.Record {
	return &fsmpb.Record{
		Key: r.Key, Value: r.Value, Create: uint64(r.Create), Mod: uint64(r.Mod), Version: r.Version, Session: uint64(r.Session),
		Ttl: int64(r.TTL), Age: int64(r.Age),
	}
}

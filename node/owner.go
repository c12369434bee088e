package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// local is this node's replica of a shard, together with the node's role in owning the shard. One
// goroutine follows the Raft leadership for it. It also receives the replica's state machine
// notifications as its observer.
type local struct {
	g       *group
	replica uint64
	machine atomic.Pointer[fsm.Machine] // nil until the replica is opened
	own     atomic.Pointer[ownership]   // this process's latest ownership, valid or ended
	wake    chan struct{}               // signals a leader change to the leadership loop
	gone    chan struct{}               // signals a leader change to a handover
	recess  recess
	// Everything committed by this time since boot is applied here. Zero means unknown.
	freshAt atomic.Int64
	hearing
	unable unable
	// The Raft membership as this node last read it as owner, or nil.
	members atomic.Pointer[owner.Members]
	added   bool          // added while the node was running; set before sharing
	removed chan struct{} // closed when the replica has left its Raft group

	tenure tenure
	proposals
}

// proposals tracks the entries that this node proposes.
type proposals struct {
	stuck atomic.Bool // the last proposal's outcome was unknown although the lease held

	mu      sync.Mutex // guards waiting
	waiting map[uint64]chan fsm.Applied
}

// hearing tracks whether the shard's commits reach the local replica. Only the periodic sync check
// updates it.
type hearing struct {
	// When the shard was last known to have a leader, or when the replica was started, as time
	// since boot.
	led atomic.Int64
	// When the replica could last answer a leader, as time since boot. Zero means never.
	met   atomic.Int64
	votes atomic.Bool // false while a replica that just joined is not yet a voter
	cut   atomic.Bool // the shard's commits may not be reaching this replica
	up    atomic.Bool // the replica has caught up since it was opened or partitioned
	asks  atomic.Bool // a catch-up check is in progress
}

func newLocal(g *group, replica uint64) *local {
	l := &local{g: g, replica: replica, wake: make(chan struct{}, 1), gone: make(chan struct{}, 1), removed: make(chan struct{}), proposals: proposals{waiting: map[uint64]chan fsm.Applied{}}}
	l.unable.brief = 4 * g.n.c.ElectionTimeout
	l.led.Store(int64(l.now()))
	l.votes.Store(replica < raft.FirstJoined)
	l.cut.Store(true) // The replica is out of sync until it has caught up.
	return l
}

func (l *local) now() time.Duration { return l.g.n.env.Clock.Now() }

// view returns whether this node is the Raft leader. It is not sufficient for a lease confirmation.
func (l *local) view() owner.View { return l.g.n.disk.host.Leads(l.g.id) }

// leaderChanged wakes the goroutines that watch the leadership. It is only a hint.
func (l *local) leaderChanged() {
	for _, ch := range []chan struct{}{l.wake, l.gone} {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// run follows the shard's Raft leadership until ctx ends. While this node is the leader, it claims
// the shard and keeps the lease confirmed.
func (l *local) run(ctx context.Context) {
	// Poll as well, because a hint may be lost. Safety does not depend on hints.
	look := env.NewBeat(l.g.n.env.Clock, l.g.n.c.ElectionTimeout/4)
	defer look.Stop()
	for ctx.Err() == nil {
		l.noteHearing()
		if v := l.view(); v.Self && l.machine.Load() != nil {
			l.lead(ctx, v.Term)
		}
		select {
		case <-l.wake:
		case <-look.C:
			look.Ticked()
		case <-l.removed:
			return
		case <-ctx.Done():
		}
	}
}

// voters returns the replicas in the layout that may become leader, as far as this node knows. The
// preferred owner comes first.
func (l *local) voters() []*wire.Replica {
	if l == nil {
		return nil
	}
	voters := l.voting()
	return slices.DeleteFunc(slices.Clone(l.g.replicas()), func(r *wire.Replica) bool { return voters[r.GetId()] == "" })
}

// voting maps the Raft group's voters to their nodes, as far as this node knows.
func (l *local) voting() map[uint64]string {
	if m, o := l.members.Load(), l.own.Load(); m != nil && o != nil && o.good() {
		return m.Voters
	}
	// The membership read during an earlier ownership may be outdated.
	return l.g.n.disk.host.Voters(l.g.id)
}

// others returns the voters on other nodes. Voters that are no longer in the layout come last. They
// are included because they may be the only ones until the new replicas vote.
func (l *local) others() []*wire.Replica {
	others := l.voters()
	voting := l.voting()
	for _, id := range slices.Sorted(maps.Keys(voting)) {
		if !l.g.nodeWanted(id) {
			others = append(others, &wire.Replica{Id: id, Node: voting[id]})
		}
	}
	return slices.DeleteFunc(others, func(r *wire.Replica) bool { return r.GetId() == l.replica })
}

// confirm proves that this node was the leader in term at some instant after t0. A successful
// confirmation supports a lease that starts at t0.
func (l *local) confirm(ctx context.Context, term uint64) (t0 time.Duration, ok bool) {
	t0 = l.now()
	before := l.g.n.disk.host.View(l.g.id)
	if !owner.Leads(before, term) {
		return t0, false
	}
	if err := l.read(ctx); err != nil {
		return t0, false
	}
	return t0, owner.Confirmed(before, l.g.n.disk.host.View(l.g.id))
}

// tenure records since when a replica has known the shard's latest claim. A session with no
// activity in the log since then has been idle for that whole time.
type tenure struct {
	mu    sync.Mutex // guards the fields below
	token fsm.Token
	from  time.Duration
}

// since returns when the claim with the given token was first seen. That claim must be the latest
// one at now.
func (s *tenure) since(token fsm.Token, now time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token != token {
		s.token, s.from = token, now
	}
	return s.from
}

// Reasons for a failed claim, in addition to proposal errors.
var (
	errNotConfirmed = errors.New("the leadership was not confirmed")
	errNotAwaited   = errors.New("the leadership ended, or the shard was handed over, before the claim")
	errNotAccepted  = errors.New("the claim lost against another, or against another leader")
	errLate         = errors.New("the claim was applied after its lease")
)

// claim makes one attempt to become the owner in term, or to carry the current token into that
// term.
func (l *local) claim(ctx context.Context, term uint64) error {
	t0, ok := l.confirm(ctx, term)
	if !ok {
		return errNotConfirmed
	}
	last := l.machine.Load().Claim()
	since := l.tenure.since(last.Token, l.now())
	plan := owner.PlanClaim(last, l.g.n.me, l.held(), l.g.n.dead(last.Incarnation) && l.g.n.disk.host.Alone(l.g.id))
	if !l.waitClaim(ctx, plan, t0, term) {
		return errNotAwaited
	}
	o := l.own.Load()
	if !plan.Keep && o != nil {
		o.end(ErrLost)
	}
	if l.recess.on(l.now()) || l.g.n.disk.stalled.Load() {
		return errNotAwaited // Meanwhile this node began to leave, or its disk stalled.
	}
	attempt := l.g.n.attempt.Add(1)
	lease := l.g.n.c.OwnerLease
	proposed := l.now()
	entry := &fsmpb.Entry{Version: l.machine.Load().Version(), Attempt: attempt, Body: &fsmpb.Entry_Claim{Claim: &fsmpb.Claim{
		Node:        l.g.n.me.Node,
		Incarnation: l.g.n.me.Incarnation,
		Term:        term,
		Lease:       int64(lease),
		Replaces:    uint64(plan.Replaces),
		Keep:        plan.Keep,
		Waited:      int64(proposed - since),
	}}}
	a, err := l.propose(ctx, entry)
	switch {
	case err != nil:
		return err
	case a.Claim == nil || !owner.Owns(a.Attempt, attempt, a.Claim.Accepted, l.view(), term):
		return errNotAccepted
	case plan.Keep && o.keep(term, proposed):
		return nil
	case plan.Keep:
		return errLate
	}
	o = newOwnership(l, a.Claim.Current.Token, term, lease)
	if l.begin(o, proposed) {
		return nil
	}
	// This node began to leave during the claim, when there was nothing to hand over yet.
	if l.recess.on(l.now()) {
		select {
		case <-o.calls.close():
			o.release(ctx, nil)
		default: // A callback has just started, so let the lease expire.
		}
	}
	return errLate
}

// held returns the token of this process's valid ownership, or 0 if there is none.
func (l *local) held() fsm.Token {
	if o := l.own.Load(); o != nil && o.good() {
		return o.token
	}
	return 0
}

// waitClaim waits until the planned claim may be proposed. It returns false if ctx ends, this node
// stops leading in term, or claims are suppressed.
func (l *local) waitClaim(ctx context.Context, p owner.Plan, t0 time.Duration, term uint64) bool {
	for {
		now := l.now()
		if owner.MayClaim(p, t0, now) {
			return true
		}
		due := make(chan struct{})
		timer := l.g.n.env.Clock.AfterFunc(t0+p.Wait, func() { close(due) })
		select {
		case <-due:
		case <-l.wake:
		case <-ctx.Done():
		}
		timer.Stop()
		// A node that is leaving must transfer the leadership soon instead.
		if ctx.Err() != nil || !owner.Leads(l.view(), term) || l.recess.on(l.now()) {
			return false
		}
	}
}

// begin installs o as this process's ownership, provided that its claim is still the shard's
// latest. It reports whether the ownership started.
func (l *local) begin(o *ownership, proposed time.Duration) bool {
	o.lease.Start(owner.LeaseUntil(proposed, o.length))
	if !o.good() {
		o.end(ErrLost)
		return false
	}
	// Start confirming first, because adopting very many sessions may take longer than the lease.
	if !o.spawn(o.confirmLoop) {
		return false
	}
	o.bounds.adopt(l.machine.Load(), l.now())
	// Nothing changes the sessions before this ownership does.
	o.renewal.adopt(l.machine.Load(), l.now())
	l.own.Store(o)
	// Another claim may have been applied between this claim and the store above. The observer then
	// saw the previous ownership and did not end this one. The same race exists with a disk stall
	// and with the start of a shutdown.
	if l.machine.Load().Claim().Token != o.token || l.g.n.disk.stalled.Load() || l.recess.on(l.now()) {
		o.end(ErrLost)
		return false
	}
	if !o.start() {
		return false
	}
	l.g.n.logAside(func() { l.g.n.log.Info("owns shard", "shard", l.g.id, "term", o.term.Load(), "token", uint64(o.token)) })
	l.g.n.owning.gained(o)
	return true
}

// errNotApplied means that a proposal was applied by a halted state machine, or that its result was
// lost in a snapshot restore.
var errNotApplied = errors.New("applied without a result")

// propose appends e to the Raft log and returns the result of applying it locally. It returns the
// errors of raft.Host.Propose, or an error if the entry was applied without a result.
func (l *local) propose(ctx context.Context, e *fsmpb.Entry) (fsm.Applied, error) {
	b, err := e.MarshalVT()
	if err != nil {
		return fsm.Applied{}, err
	}
	ch := make(chan fsm.Applied, 1)
	l.mu.Lock()
	l.waiting[e.GetAttempt()] = ch
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		delete(l.waiting, e.GetAttempt())
		l.mu.Unlock()
	}()
	l.g.n.stats.proposals.Add(1)
	if err := l.append(ctx, b); err != nil {
		return fsm.Applied{}, err
	}
	select {
	case a := <-ch:
		return a, nil
	default:
		return fsm.Applied{}, errNotApplied
	}
}

// awaits reports whether a proposal of this process is waiting for the result of the attempt.
func (l *local) awaits(attempt uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting[attempt] != nil
}

// Opened is called by the replica when its state machine has been opened.
func (l *local) Opened(m *fsm.Machine) {
	l.machine.Store(m)
	l.g.n.raised(m.Version())
	// This replica may have changes that the replica which served the watches so far lacks.
	l.g.feed.all(0, m.Revision())
	l.leaderChanged()
}

// Applied is called by the replica, from an apply worker, with the results of applied entries.
func (l *local) Applied(m *fsm.Machine, as []fsm.Applied) {
	l.g.n.stats.entries.Add(uint64(len(as)))
	own := l.own.Load()
	for _, a := range as {
		if a.Claim != nil && a.Claim.Accepted {
			l.claimed(own, a.Claim.Current)
		}
		l.mu.Lock()
		ch := l.waiting[a.Attempt]
		l.mu.Unlock()
		if ch != nil && a.Attempt != 0 {
			told := a
			told.Events = nil // The events' memory is reused.
			select {
			case ch <- told:
			default: // An attempt is applied only once.
			}
		}
		for _, e := range a.Events {
			switch e.Kind {
			case fsm.Raised:
				l.g.n.raised(m.Version())
			case fsm.Changed:
				l.g.feed.changed(e.Name, e.Revision)
			}
		}
		if own != nil {
			own.observe(m, a.Events)
		}
	}
	l.g.feed.passed(m.Revision())
}

func (l *local) claimed(own *ownership, c fsm.Claim) {
	if own != nil && own.token != c.Token {
		own.end(ErrLost)
	}
	l.tenure.since(c.Token, l.now())
	l.g.setHint(c.Node)
	l.g.n.owning.changed()
}

// Restored is called by the replica after a snapshot has replaced its state. No events are emitted
// for the skipped entries.
func (l *local) Restored(m *fsm.Machine) {
	if own := l.own.Load(); own != nil {
		// End the ownership even if the token is unchanged, because it missed the session changes
		// in the skipped entries.
		own.end(ErrLost)
	}
	l.g.n.raised(m.Version())
	l.g.feed.all(0, m.Revision())
	l.tenure.since(m.Claim().Token, l.now())
	l.g.setHint(m.Claim().Node)
	l.g.n.owning.changed()
}

// LogGrew is called by the replica when its Raft log should be compacted down to the given number
// of entries.
func (l *local) LogGrew(entries uint64) {
	n := l.g.n
	n.life.tasks.spawn(func() { // Stops when the compaction is done or the node stops.
		if err := n.disk.host.Cut(n.life.ctx, l.g.id, entries); err != nil {
			n.aside().Debug("raft log was not cut", "shard", l.g.id, "err", err)
		}
	})
}

// Halted is called by the replica when it can apply no more entries. The node fails, but the
// process keeps running.
func (l *local) Halted(err error) {
	if own := l.own.Load(); own != nil {
		own.end(ErrLost)
	}
	// The failure is logged in the background, because this is an apply worker and Close waits for
	// it.
	l.g.n.fail(err)
}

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

// local is a shard's replica on this node, and the node's part in its ownership: followed by run, in one goroutine.
// It is the replica's observer.
type local struct {
	g       *group
	replica uint64
	machine atomic.Pointer[fsm.Machine] // nil until opened
	own     atomic.Pointer[ownership]   // the last ownership of this process, good or ended
	wake    chan struct{}               // what Raft publishes of the leader changed: for run
	gone    chan struct{}               // the same, for a hand-over
	recess  recess
	freshAt atomic.Int64 // since boot; what was committed then is applied here. 0: not known
	hearing
	unable  unable
	members atomic.Pointer[owner.Members] // of the group, as this node last read them as its owner; nil: never
	added   bool                          // to a node that ran already; set before it is shared
	removed chan struct{}                 // closed when the replica has left its group

	tenure tenure
	proposals
}

// proposals are the entries that this node proposes.
type proposals struct {
	stuck atomic.Bool // the last one came to nothing though the lease held: see roomFor

	mu      sync.Mutex // guards waiting
	waiting map[uint64]chan fsm.Applied
}

// hearing is whether what the shard commits comes to the replica here. Only noteHearing changes it.
type hearing struct {
	led   atomic.Int64 // since boot; when the shard was last known to have a leader, or the node began to run the replica
	met   atomic.Int64 // since boot; when the replica could last answer a leader, 0: never
	votes atomic.Bool  // false while it has just joined the group
	cut   atomic.Bool  // what the shard commits may not come here
	up    atomic.Bool  // the replica has caught up since it was opened, or was cut off
	asks  atomic.Bool  // that is being found out
}

func newLocal(g *group, replica uint64) *local {
	l := &local{g: g, replica: replica, wake: make(chan struct{}, 1), gone: make(chan struct{}, 1), removed: make(chan struct{}), proposals: proposals{waiting: map[uint64]chan fsm.Applied{}}}
	l.unable.brief = 4 * g.n.c.ElectionTimeout
	l.led.Store(int64(l.now()))
	l.votes.Store(replica < raft.FirstJoined)
	l.cut.Store(true) // until it has caught up
	return l
}

func (l *local) now() time.Duration { return l.g.n.env.Clock.Now() }

// view says whether this node leads. For a confirmation it is not enough.
func (l *local) view() owner.View { return l.g.n.disk.host.Leads(l.g.id) }

// leaderChanged is a hint that it is worth to look.
func (l *local) leaderChanged() {
	for _, ch := range []chan struct{}{l.wake, l.gone} {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}

// run follows the shard's leadership until ctx ends: while this node leads it makes itself the owner and keeps the
// lease confirmed.
func (l *local) run(ctx context.Context) {
	look := env.NewBeat(l.g.n.env.Clock, l.g.n.c.ElectionTimeout/4) // the hint may be lost, safety does not need it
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

// voters are the replicas that are laid out and may lead, the preferred owner first, as far as this node knows.
func (l *local) voters() []*wire.Replica {
	if l == nil {
		return nil
	}
	voters := l.voting()
	return slices.DeleteFunc(slices.Clone(l.g.replicas()), func(r *wire.Replica) bool { return voters[r.GetId()] == "" })
}

// voting are the group's voters and their nodes, as far as this node knows.
func (l *local) voting() map[uint64]string {
	if m, o := l.members.Load(), l.own.Load(); m != nil && o != nil && o.good() {
		return m.Voters
	}
	return l.g.n.disk.host.Voters(l.g.id) // what it read as an owner long ago may be outdated
}

// others are the voters on other nodes, last those that are no longer laid out: until new ones vote there may be none beside them.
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

// confirm proves that this node led in term at some instant after the returned one. The proof is worth a lease from then.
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

// tenure is since when a replica has had the shard's last claim. A session that the log has not heard of since then was silent all that time.
type tenure struct {
	mu    sync.Mutex // guards the fields below
	token fsm.Token
	from  time.Duration
}

// since returns it for the claim with that token, which is the last one at now.
func (s *tenure) since(token fsm.Token, now time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token != token {
		s.token, s.from = token, now
	}
	return s.from
}

// Why a claim came to nothing, beside the errors of proposals.
var (
	errNotConfirmed = errors.New("the leadership was not confirmed")
	errNotAwaited   = errors.New("the leadership ended, or the shard was handed over, before the claim")
	errNotAccepted  = errors.New("the claim lost against another, or against another leader")
	errLate         = errors.New("the claim was applied after its lease")
)

// claim tries once to become the owner in term, or to keep the token across terms.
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
		return errNotAwaited // meanwhile this node began to leave, or to wait for its disk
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
	if l.recess.on(l.now()) { // this node began to leave meanwhile, and there was nothing to hand over yet
		select {
		case <-o.calls.close():
			o.release(ctx, nil)
		default: // a callback has begun at this moment: the lease runs out
		}
	}
	return errLate
}

// held is the token that this process believes in now, or 0.
func (l *local) held() fsm.Token {
	if o := l.own.Load(); o != nil && o.good() {
		return o.token
	}
	return 0
}

// waitClaim waits until the plan's claim may be proposed, while this node leads in term.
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
		if ctx.Err() != nil || !owner.Leads(l.view(), term) || l.recess.on(l.now()) { // if it leaves, it gives the leadership away, and soon
			return false
		}
	}
}

// begin makes o the ownership of this process, if it is still the shard's last claim.
func (l *local) begin(o *ownership, proposed time.Duration) bool {
	o.lease.Start(owner.LeaseUntil(proposed, o.length))
	if !o.good() {
		o.end(ErrLost)
		return false
	}
	if !o.spawn(o.confirmLoop) { // before what follows: to take over very many sessions may take longer than the lease
		return false
	}
	o.bounds.adopt(l.machine.Load(), l.now())
	o.renewal.adopt(l.machine.Load(), l.now()) // nothing changes the sessions before this ownership does
	l.own.Store(o)
	// Another claim may have been applied after ours and before the store: then its observer saw the ownership before this one.
	// The same goes for a disk that stalls, and for a node that begins to leave.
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

// errNotApplied is a proposal that was applied by a halted machine, or whose result got lost in a restore.
var errNotApplied = errors.New("applied without a result")

// propose appends e and returns what came of it here. Errors are those of raft.Host.Propose, or errNotApplied.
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

// awaits says whether a proposal of this process waits for the attempt.
func (l *local) awaits(attempt uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting[attempt] != nil
}

// Opened is called by the replica.
func (l *local) Opened(m *fsm.Machine) {
	l.machine.Store(m)
	l.g.n.raised(m.Version())
	l.g.feed.all(0, m.Revision()) // it may have what another replica, which answered until now, has not
	l.leaderChanged()
}

// Applied is called by the replica, from an apply worker.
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
			told.Events = nil // they are used again
			select {
			case ch <- told:
			default: // an attempt is applied once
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

// Restored is called by the replica after a snapshot replaced its state: events in between are not told.
func (l *local) Restored(m *fsm.Machine) {
	if own := l.own.Load(); own != nil {
		own.end(ErrLost) // also under the same token: what the entries in between did to its sessions was not told
	}
	l.g.n.raised(m.Version())
	l.g.feed.all(0, m.Revision())
	l.tenure.since(m.Claim().Token, l.now())
	l.g.setHint(m.Claim().Node)
	l.g.n.owning.changed()
}

// LogGrew is called by the replica when its Raft log should be cut but for so many entries.
func (l *local) LogGrew(entries uint64) {
	n := l.g.n
	n.life.tasks.spawn(func() { // stops when it is done, or with the node
		if err := n.disk.host.Cut(n.life.ctx, l.g.id, entries); err != nil {
			n.aside().Debug("raft log was not cut", "shard", l.g.id, "err", err)
		}
	})
}

// Halted is called by the replica when it can apply nothing more: the node ends, the process lives.
func (l *local) Halted(err error) {
	if own := l.own.Load(); own != nil {
		own.end(ErrLost)
	}
	l.g.n.fail(err) // which has it logged in the background: this is an apply worker, which Close waits for
}

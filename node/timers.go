package node

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// maxEnds is the number of hold deadlines that an owner processes at once. Ending one hold may
// grant the lock to many waiters.
const maxEnds = 64

// bounds holds an owner's timers for locks. They time grants with a MaxHold, from when the holder
// learns of the grant, and names that stay closed for a Grace (lock-delay).
//
// A new owner restarts the timers, so each duration is a minimum and never a maximum. The remainder
// of a Grace is nevertheless recorded periodically, because only the owner ends a Grace.
type bounds struct {
	o *ownership

	mu     sync.Mutex // guards the fields below
	m      map[boundKey]*bound
	agenda agenda[*bound]
}

type boundKey struct {
	grace bool
	kind  fsmpb.Lock_Kind
	name  string
	token fsm.Token
}

type bound struct {
	timing
	boundKey
	graced fsm.Token // the grant's session if it has both a MaxHold and a Grace; else 0
	from   time.Duration
	length time.Duration
	late   time.Duration // the expiry loop's total lateness when the timer started
	noted  time.Duration // elapsed part of a Grace that is recorded in the log
}

// The number of steps in which the progress of a Grace is recorded, and the minimum length of a
// step.
const (
	graceSteps = 16
	graceStep  = time.Second
)

func (b *bounds) init(o *ownership) { b.o, b.m = o, map[boundKey]*bound{} }

// adopt starts timers for the holds and Grace periods that existed at the claim.
func (b *bounds) adopt(m *fsm.Machine, now time.Duration) {
	for _, h := range m.TimedHolds() {
		if h.Started {
			b.begin(boundKey{kind: h.Kind, name: h.Name, token: h.Token}, h.MaxHold, now, graced(h.Session, h.Grace > 0))
		}
	}
	for _, g := range m.Graces() {
		b.begin(boundKey{grace: true, kind: g.Kind, name: g.Name, token: g.Token}, g.Length, now, 0)
	}
}

// observe starts or stops a timer for an event. It reads the clock only when a timer starts.
func (b *bounds) observe(e fsm.Event, now func() time.Duration) {
	if e.Kind == fsm.Freed && b.none() { // This is the usual case: most locks have no timer.
		return
	}
	k := boundKey{grace: e.Kind == fsm.Closed || e.Kind == fsm.Reopened, kind: e.Of, name: string(e.Name), token: e.Token}
	switch e.Kind {
	case fsm.HoldStarted, fsm.Closed:
		b.begin(k, e.Length, now(), graced(e.Session, e.Graced))
	case fsm.Freed, fsm.Reopened:
		b.over(k)
	}
}

func (b *bounds) none() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.m) == 0
}

// graced returns the session if the grant has a Grace, and 0 otherwise.
func graced(session fsm.Token, grace bool) fsm.Token {
	if !grace {
		return 0
	}
	return session
}

func (b *bounds) begin(k boundKey, length, now time.Duration, graced fsm.Token) {
	late := b.o.renewal.lateness()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.m[k] == nil && length > 0 {
		x := &bound{boundKey: k, graced: graced, from: now, length: length, late: late}
		b.m[k] = x
		b.agenda.put(x, x.look(late))
	}
}

func (b *bounds) over(k boundKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if x := b.m[k]; x != nil {
		b.agenda.remove(x)
		delete(b.m, k)
	}
}

// end returns when the duration has elapsed on every node's clock, given the total lateness of the
// owner's expiry loop.
func (x *bound) end(late time.Duration) time.Duration {
	return x.from + owner.Stretch(x.length) + late - x.late
}

// look returns when the timer next needs attention.
func (x *bound) look(late time.Duration) time.Duration {
	if !x.grace {
		return x.end(late)
	}
	return min(x.end(late), x.from+x.noted+max(x.length/graceSteps, graceStep))
}

// next returns when the earliest timer needs attention, or the maximum time if there is no timer.
func (b *bounds) next() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.agenda.next()
}

// ending is an operation that ends a MaxHold or a Grace, or records the remainder of a Grace.
type ending struct {
	op     *fsmpb.Op
	at     time.Duration // when the timer expires
	graced fsm.Token     // the grant's session if it has both a MaxHold and a Grace
}

// due returns the operations for the timers that are due. An expired timer is returned repeatedly
// until the state machine reflects its end.
func (b *bounds) due(now, late time.Duration) (ends []ending) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range maxLook {
		x, ok := b.agenda.due(now)
		if !ok {
			break
		}
		left := time.Duration(0)
		switch {
		case now >= x.end(late):
			b.agenda.put(x, now+expiryTick)
		case now < x.look(late):
			b.agenda.put(x, x.look(late))
			continue
		default:
			left = x.note(now)
			b.agenda.put(x, x.look(late))
		}
		if ends = append(ends, ending{x.op(left), x.end(late), x.graced}); len(ends) == maxEnds {
			break
		}
	}
	return ends
}

// note returns the remainder of a Grace and marks it as recorded.
func (x *bound) note(now time.Duration) time.Duration {
	x.noted = now - x.from
	return max(x.length-x.noted*99/100, 1) // This node's clock may be the faster one.
}

// op returns the operation that ends the hold or the Grace, or that records the remainder of the
// Grace.
func (x *bound) op(left time.Duration) *fsmpb.Op {
	if x.grace {
		return &fsmpb.Op{Kind: &fsmpb.Op_EndGrace{EndGrace: &fsmpb.EndGrace{Kind: x.kind, Name: []byte(x.name), Token: uint64(x.token), Left: int64(left)}}}
	}
	return &fsmpb.Op{Kind: &fsmpb.Op_Force{Force: &fsmpb.Force{Kind: x.kind, Name: []byte(x.name), Token: uint64(x.token)}}}
}

// end commits the operations for a limited number of due timers.
//
// A holder with a Grace may have died before its MaxHold elapsed. Its grant is therefore released
// by force only once its session has been renewed after that deadline. Otherwise the session would
// expire without a hold, and no Grace would begin.
func (b *bounds) end(ctx context.Context, now, late time.Duration) {
	ends := b.due(now, late)
	if b.o.leaving.Load() || !b.o.good() {
		return
	}
	ops := make([]*fsmpb.Op, 0, len(ends))
	for _, e := range ends {
		if e.graced == 0 || b.o.renewal.heardSince(e.graced, e.at) {
			ops = append(ops, e.op)
		}
	}
	b.commit(ctx, ops)
}

// handOver records the remainder of each Grace. The next owner counts from the recorded value, so a
// Grace would otherwise never end if owners changed often.
func (b *bounds) handOver(ctx context.Context) {
	now := b.o.l.now()
	var ops []*fsmpb.Op
	b.mu.Lock()
	for _, x := range b.m {
		if x.grace && now-x.from-x.noted >= graceStep && len(ops) < maxGather {
			ops = append(ops, x.op(x.note(now)))
		}
	}
	b.mu.Unlock()
	b.commit(ctx, ops)
}

func (b *bounds) commit(ctx context.Context, ops []*fsmpb.Op) {
	var queued []queuedOp
	for _, op := range ops {
		if q := newQueued(op); b.o.queue.push(q) {
			queued = append(queued, q)
		}
	}
	for _, q := range queued {
		if _, err := q.wait(ctx, nil); err != nil {
			return
		}
	}
}

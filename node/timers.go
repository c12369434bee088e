package node

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// maxEnds is how many bounds an owner ends at once: what ends one may grant to many.
const maxEnds = 64

// bounds are what an owner times beside sessions: grants with a MaxHold, from when their holders know of them, and names that stay
// closed for a Grace. A new owner counts anew: a bound is a least time, never a most. But how much of a Grace is left is recorded now and then, since
// nobody else ends one.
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
	graced fsm.Token // the session of a grant with a MaxHold and a Grace, else 0
	from   time.Duration
	length time.Duration
	late   time.Duration // of the owner's loop before it began
	noted  time.Duration // so much of a grace is known in the log to have passed
}

// A grace is recorded in so many steps, none shorter than graceStep.
const (
	graceSteps = 16
	graceStep  = time.Second
)

func (b *bounds) init(o *ownership) { b.o, b.m = o, map[boundKey]*bound{} }

// adopt begins to time what the claim found.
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

// observe hears what changed. now is asked only for what begins.
func (b *bounds) observe(e fsm.Event, now func() time.Duration) {
	if e.Kind == fsm.Freed && b.none() { // as with most locks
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

// graced is the session of a grant with a Grace, 0 of others.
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

// end is when the bound has run out on every clock, at an owner that was late by so much in all.
func (x *bound) end(late time.Duration) time.Duration {
	return x.from + owner.Stretch(x.length) + late - x.late
}

// look is when there is something to do for the bound.
func (x *bound) look(late time.Duration) time.Duration {
	if !x.grace {
		return x.end(late)
	}
	return min(x.end(late), x.from+x.noted+max(x.length/graceSteps, graceStep))
}

// next is when there is something to look at, never if there is nothing.
func (b *bounds) next() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.agenda.next()
}

// An ending is an operation that ends a bound, or records how much is left of it.
type ending struct {
	op     *fsmpb.Op
	at     time.Duration // when the bound ran out
	graced fsm.Token     // see bound
}

// due are operations that end what has run out. They are asked for again until they show in the state.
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

// note is how much is left of a grace, which is about to be recorded.
func (x *bound) note(now time.Duration) time.Duration {
	x.noted = now - x.from
	return max(x.length-x.noted*99/100, 1) // this clock may be the faster one
}

// op ends the bound, or records how much is left of a grace.
func (x *bound) op(left time.Duration) *fsmpb.Op {
	if x.grace {
		return &fsmpb.Op{Kind: &fsmpb.Op_EndGrace{EndGrace: &fsmpb.EndGrace{Kind: x.kind, Name: []byte(x.name), Token: uint64(x.token), Left: int64(left)}}}
	}
	return &fsmpb.Op{Kind: &fsmpb.Op_Force{Force: &fsmpb.Force{Kind: x.kind, Name: []byte(x.name), Token: uint64(x.token)}}}
}

// end ends what has run out, up to maxEnds of it. A holder with a Grace may have died before its MaxHold was over: its grant is taken back only once it was
// heard since, or its session would expire without a hold to begin the Grace.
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

// handOver records what is left of each Grace: the next owner counts from what is recorded, and if none stayed for long it would never end.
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

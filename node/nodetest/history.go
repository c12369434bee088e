package nodetest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oarlock/oarlock/node"
)

// maxHistory limits the operations that a History keeps per key or lock, because the cost of
// checking them grows quickly.
const maxHistory = 2000

// A History performs operations, records their outcomes, and checks at the end of the test that
// they are linearizable: each appears to take effect at one instant between its call and its
// return. An operation with an unknown outcome may take effect at any time after its call, or
// never. A History also checks that calls return by their deadlines and that errors are of the
// documented kinds. It is safe for concurrent use.
//
// At the end of the test every key is read again to detect lost writes. A History knows only its
// own operations, so a key that the service under test changes, or that a TTL deletes, is reported
// as lost.
//
// Only the first 2,000 operations on each key or lock are checked for linearizability. Regardless
// of that limit, each key must end at its last acknowledged change or a later one. If many writes
// to one key have unknown outcomes and their order matters, the linearizability check may be too
// expensive. It is then skipped, and the test log says so.
type History struct {
	c     *Cluster
	began time.Time

	mu      sync.Mutex // guards the fields below
	records map[place][]porcupine.Operation
	locks   map[place][]porcupine.Operation
	held    map[holding]time.Time // the grant time, unless Unlock certainly ended the hold
	doubt   map[holding]bool      // an Unlock of it failed
	full    map[place]int64       // when the history of a key or lock became full
	open    map[int]begun         // writes that have not returned, by client
	latest  map[place]latest
	client  int
}

// begun is an operation in progress.
type begun struct {
	client int
	at     place
	r      record // what is known about the operation
	called time.Time
}

// latest is the oldest state in which a key may end, however much of its history is kept.
type latest struct {
	change record        // the acknowledged change with the highest revision
	gone   node.Revision // the highest revision at which the key may have been deleted
}

// holding is one grant of a lock.
type holding struct {
	at    place
	token node.Token
}

// endless is the return time of an operation with an unknown outcome.
const endless = int64(1) << 62

// place is a key or a lock of a shard.
type place struct {
	shard int
	name  string
}

// History returns a recorder for operations on this cluster.
func (c *Cluster) History() *History {
	h := &History{c: c, began: time.Now(), records: map[place][]porcupine.Operation{}, locks: map[place][]porcupine.Operation{},
		held: map[holding]time.Time{}, doubt: map[holding]bool{}, full: map[place]int64{}, open: map[int]begun{}, latest: map[place]latest{}}
	c.checks.add(h)
	return h
}

// Put calls Shard.Put and records the outcome.
func (h *History) Put(ctx context.Context, s *node.Shard, key, value string) (node.Revision, error) {
	done := h.call(ctx, "put", s, key, record{kind: opPut, value: value})
	rev, err := s.Put(ctx, key, []byte(value), nil)
	done(node.Record{Mod: rev}, err)
	return rev, err
}

// CompareAndSwap calls Shard.CompareAndSwap and records the outcome.
func (h *History) CompareAndSwap(ctx context.Context, s *node.Shard, key string, old node.Revision, value string) (node.Revision, error) {
	done := h.call(ctx, "compare and swap", s, key, record{kind: opSwap, old: old, value: value})
	rev, err := s.CompareAndSwap(ctx, key, old, []byte(value), nil)
	done(node.Record{Mod: rev}, err)
	return rev, err
}

// Delete calls Shard.Delete and records the outcome.
func (h *History) Delete(ctx context.Context, s *node.Shard, key string) (node.Revision, error) {
	done := h.call(ctx, "delete", s, key, record{kind: opDelete})
	rev, err := s.Delete(ctx, key)
	done(node.Record{Mod: rev}, err)
	return rev, err
}

// Get calls Shard.Get and records the outcome.
func (h *History) Get(ctx context.Context, s *node.Shard, key string) (node.Record, error) {
	done := h.call(ctx, "get", s, key, record{kind: opGet})
	r, err := s.Get(ctx, key)
	done(r, err)
	return r, err
}

// call begins the operation r. The returned function ends it, and takes the record that was read or
// a record with the revision of the write.
func (h *History) call(ctx context.Context, what string, s *node.Shard, key string, r record) func(got node.Record, err error) {
	b := begun{at: place{s.ID(), key}, r: r, called: time.Now()}
	h.mu.Lock()
	h.client++
	b.client = h.client
	if r.kind != opGet {
		h.open[b.client] = b
	}
	h.mu.Unlock()
	returned := h.c.checks.byDeadline(ctx, what)
	return func(got node.Record, err error) {
		returned()
		if outcomeOf(err) == strange {
			h.c.checks.failf("%s failed with an error of no documented kind: %v", what, err)
		}
		h.end(b, got, err)
	}
}

// end records the outcome of an operation.
func (h *History) end(b begun, got node.Record, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.open[b.client]; !open && b.r.kind != opGet {
		return // finish has already recorded it with an unknown outcome
	}
	delete(h.open, b.client)
	r, o := b.r, outcomeOf(err)
	r.rev = got.Mod
	if r.kind == opGet {
		r.found, r.value = err == nil, string(got.Value)
	}
	switch {
	case answered(err, node.ErrConflict):
		r.conflict = true
	case r.kind == opGet && answered(err, node.ErrNotFound):
	case o == strange, o == notDone, o == unknown && r.kind == opGet:
		return
	case o == unknown:
		r.unknown = true
	}
	wrote := r.kind != opGet && !r.conflict
	if wrote {
		h.noteLocked(b.at, r)
	}
	if op := h.operation(b.client, r, b.called, r.unknown); !h.addLocked(h.records, b.at, op) && wrote {
		h.addLateLocked(b.at, r, op)
	}
}

// noteLocked updates the key's latest state after a write that committed or may have.
func (h *History) noteLocked(at place, r record) {
	l := h.latest[at]
	if !r.unknown && r.rev > l.change.rev {
		l.change = r
	}
	if r.kind == opDelete {
		if r.unknown {
			r.rev = ^node.Revision(0)
		}
		l.gone = max(l.gone, r.rev)
	}
	h.latest[at] = l
}

// addLateLocked adds a write that returned after the history was full, if a recorded operation may
// have seen it. The write is recorded with an unknown outcome.
func (h *History) addLateLocked(at place, r record, op porcupine.Operation) {
	if op.Call <= h.full[at] {
		r.unknown = true
		op.Input, op.Return = r, endless
		h.records[at] = append(h.records[at], op)
	}
}

// operation builds the porcupine operation for a call. If open is true, the call never returns.
func (h *History) operation(client int, in any, called time.Time, open bool) porcupine.Operation {
	op := porcupine.Operation{ClientId: client, Input: in, Call: int64(called.Sub(h.began)), Return: int64(time.Since(h.began))}
	if open {
		op.Return = endless
	}
	return op
}

// add adds an operation that has just returned, and reports whether there was room.
func (h *History) add(to map[place][]porcupine.Operation, at place, op porcupine.Operation) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.addLocked(to, at, op)
}

func (h *History) addLocked(to map[place][]porcupine.Operation, at place, op porcupine.Operation) bool {
	if len(to[at]) >= maxHistory {
		return false
	}
	to[at] = append(to[at], op)
	if len(to[at]) == maxHistory {
		h.full[at] = int64(time.Since(h.began))
	}
	return true
}

// An outcome is what an error says about a write.
type outcome int

const (
	done outcome = iota
	notDone
	unknown
	strange // an undocumented error
)

// outcomeOf classifies the error of a write.
func outcomeOf(err error) outcome {
	if err == nil {
		return done
	}
	if errors.Is(err, node.ErrUnknown) {
		return unknown
	}
	for _, kind := range []error{
		node.ErrNoQuorum, node.ErrClosed, node.ErrConflict, node.ErrFenced, node.ErrHeld, node.ErrLost, node.ErrNotHeld,
		node.ErrNotFound, node.ErrTooLarge, node.ErrInvalid, node.ErrNoSpace,
	} {
		if errors.Is(err, kind) {
			return notDone
		}
	}
	return strange
}

// answered reports whether the shard itself returned an error of this kind. The error could also be
// the cause of a ctx that another call cancelled.
func answered(err, kind error) bool {
	return errors.Is(err, kind) && !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown)
}

// finish reads all keys once more and checks the history.
func (h *History) finish() {
	h.mu.Lock()
	var at []place
	for p := range h.records {
		at = append(at, p)
	}
	h.mu.Unlock()
	for _, p := range at {
		h.readOnce(p)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endsLocked()
	for _, b := range h.open { // the reads may have seen them
		b.r.unknown = true
		h.records[b.at] = append(h.records[b.at], h.operation(b.client, b.r, b.called, true))
	}
	clear(h.open)
	for p, ops := range h.records {
		switch ok, decided := linearizable(ops); {
		case !decided:
			h.c.t.Logf("the history of key %q in shard %d was not checked to the end: too many writes have an unknown outcome", p.name, p.shard)
		case !ok:
			h.c.checks.failf("the history of key %q in shard %d is not linearizable, if only this History changed it: %s", p.name, p.shard, describe(ops))
		}
	}
	for p, ops := range h.locks {
		if !porcupine.CheckOperations(lockModel(), ops) {
			h.c.checks.failf("the history of lock %q in shard %d is not linearizable: %s", p.name, p.shard, describe(ops))
		}
	}
}

// readOnce reads a key through any node that can, and reports a lost write. Without a quorum it
// does nothing.
func (h *History) readOnce(p place) {
	h.mu.Lock()
	want := h.latest[p].change // what was acknowledged by now must be seen
	h.mu.Unlock()
	for _, n := range h.c.Nodes() {
		ctx, cancel := context.WithTimeout(context.Background(), converge)
		got, err := h.Get(ctx, n.ShardAt(p.shard), p.name)
		cancel()
		if err == nil || answered(err, node.ErrNotFound) {
			if h.lost(p, want, got) {
				h.c.checks.failf("the change of key %q in shard %d at revision %d was acknowledged, and is lost, if only this History changed it: at the end there is %q at revision %d",
					p.name, p.shard, want.rev, got.Value, got.Mod)
			}
			return
		}
	}
}

// lost reports whether the read result got proves that want, acknowledged before the read, is lost.
func (h *History) lost(p place, want record, got node.Record) bool {
	if got.Mod != 0 || want.rev == 0 {
		return got.Mod < want.rev || got.Mod == want.rev && string(got.Value) != want.value
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range h.open {
		if b.at == p && b.r.kind == opDelete {
			return false
		}
	}
	return h.latest[p].gone < want.rev
}

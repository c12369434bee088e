package task

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// A holder keeps a slot for each task of one ownership or partition.
type holder struct {
	mirror *mirror
	hold   node.Hold
	keys   keyGroup
	bucket *bucket

	// trusted is the parent of the tasks' contexts. It ends when the hold or the gate is lost, but not
	// when a handover begins.
	trusted context.Context
	// active ends when the tasks must stop, for whatever reason.
	active context.Context

	slots   map[string]*slot // guarded by mirror.mu
	running sync.WaitGroup
}

// runTasks runs the tasks of a hold until ctx or the mirror ends. It returns the cause once the tasks
// have returned.
func (m *mirror) runTasks(ctx context.Context, hold node.Hold, keys keyGroup) error {
	// The previous holder may have seen changes that this node has not.
	if err := m.catchUp(ctx); err != nil {
		return err
	}
	trusted, lose := context.WithCancelCause(context.WithoutCancel(ctx))
	defer lose(nil)
	active, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	admission, _ := m.runner.route.Callback(hold)
	onLoss := func() {
		stop(node.ErrLost)
		lose(node.ErrLost)
	}
	defer context.AfterFunc(admission.Lost(), onLoss)() // Runs at most once.
	defer context.AfterFunc(m.life, onLoss)()           // Runs at most once.

	h := &holder{mirror: m, hold: hold, keys: keys, trusted: trusted, active: active, slots: map[string]*slot{}}
	// The hold must still be valid now that the gate's lock is granted. Otherwise the next holder's
	// token could be lower than this holder's; see the method token.
	if err := h.check(); err != nil {
		return err
	}
	h.start()
	m.runner.rerouted.Notify()
	<-active.Done()
	h.stop()
	h.running.Wait()
	return cmp.Or(context.Cause(m.life), context.Cause(active))
}

// token returns the fencing token of the tasks. The hold may be older than a change of placement, but
// the gate's lock is not. That lock was granted before the hold ended, so the next hold has a larger
// token than both.
func (h *holder) token() node.Token { return max(h.hold.Token(), h.mirror.gate.Token()) }

func (h *holder) check() error { return cmp.Or(h.hold.Check(), h.mirror.gate.Check()) }

func (h *holder) start() {
	m := h.mirror
	m.mu.Lock()
	defer m.mu.Unlock()
	h.bucket = m.bucketLocked(h.keys.index % m.groups)
	h.bucket.holders = append(h.bucket.holders, h)
	for key := range h.bucket.values {
		if h.keys.contains(key) {
			h.reconcileLocked(key)
		}
	}
}

func (h *holder) stop() {
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	h.bucket.holders = slices.DeleteFunc(h.bucket.holders, func(other *holder) bool { return other == h })
	for _, s := range h.slots {
		s.retire(context.Cause(h.active))
	}
}

// reconcileLocked makes the key's slot match its record. A slot with another value is retired first,
// and calls finish when its run has returned.
func (h *holder) reconcileLocked(key string) {
	value, wanted := h.bucket.values[key]
	s := h.slots[key]
	switch {
	case s != nil && !wanted:
		s.retire(ErrDeleted)
	case s != nil && !bytes.Equal(s.value, value):
		s.retire(ErrChanged)
	case s == nil && wanted && h.active.Err() == nil:
		set := h.mirror.runner
		attempts := set.rt.Failures.Track(base.Work{Kind: base.WorkTask, Name: set.name, Key: key})
		s = &slot{holder: h, key: key, value: value, attempts: attempts}
		h.slots[key] = s
		h.running.Go(s.attempt) // Stops after one run.
	}
}

func (h *holder) finish(s *slot) {
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	delete(h.slots, s.key)
	h.reconcileLocked(s.key)
	s.changed.Notify()
}

// slotOf returns the key's slot, and a channel that is closed when that slot changes or ends. It
// returns errMoved or errNoTask if there is no slot to wait for.
func (h *holder) slotOf(key string) (_ *slot, changed <-chan struct{}, _ error) {
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	if h.active.Err() != nil {
		return nil, nil, errMoved
	}
	if _, ok := h.bucket.values[key]; !ok {
		return nil, nil, errNoTask
	}
	s := h.slots[key]
	return s, s.changed.Next(), nil
}

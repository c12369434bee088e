package task

import (
	"container/list"
	"context"
	"errors"

	"github.com/oarlock/oarlock/node/internal/base"
)

var errWakeGone = errors.New("the watch has yet to report that a wake-up is gone")

// A wakeQueue has a holder's keys on demand that were woken, and wait for a place under Options.MaxOnDemand.
// Such a key has no goroutine, because nothing limits their number. The queue is guarded by mirror.mu.
type wakeQueue struct {
	order    list.List // of keys
	elements map[string]*list.Element
	stop     context.CancelFunc // ends the goroutine that serves the queue while it has keys
}

// followDemandLocked keeps a key in the queue for as long as its wake-up needs a place.
func (h *holder) followDemandLocked(key string) {
	q := &h.woken
	switch element, waits := q.elements[key], h.lacksPlaceLocked(key); {
	case waits && element == nil:
		if q.order.Len() == 0 {
			ctx, stop := context.WithCancel(base.InBackground(h.active))
			q.stop = stop
			q.elements = map[string]*list.Element{}
			h.runner.rt.Tasks.Go(func() { h.serveWakeQueue(ctx) }) // Stops with ctx.
		}
		q.elements[key] = q.order.PushBack(key)
	case !waits && element != nil:
		q.order.Remove(element)
		delete(q.elements, key)
		if q.order.Len() == 0 {
			q.stop()
		}
	}
}

func (h *holder) lacksPlaceLocked(key string) bool {
	if h.bucket.wakes[key] == 0 || !h.runner.runsOnDemand(key) || h.active.Err() != nil {
		return false
	}
	if record := h.recordLocked(key); record.Value != nil || record.Paused {
		return false
	}
	s := h.supervisors[key]
	return s == nil || s.lacksPlace()
}

// serveWakeQueue starts the keys in order, until ctx ends.
func (h *holder) serveWakeQueue(ctx context.Context) {
	for ctx.Err() == nil {
		_ = h.runner.retry(ctx, "start a task for a wake-up", h.startWoken)
	}
}

// startWoken waits for a place, and gives it to the first key of the queue.
func (h *holder) startWoken(ctx context.Context) error {
	endWait := h.runner.stalls.demand.begin(ctx)
	err := h.runner.onDemand.acquire(ctx)
	endWait()
	if err != nil {
		return err
	}
	key := h.firstWoken()
	err = h.confirmWake(ctx, key)
	if err != nil || !h.givePlace(key) {
		h.runner.onDemand.release()
	}
	return err
}

// firstWoken returns "" if the queue is empty.
func (h *holder) firstWoken() (key string) {
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	if first := h.woken.order.Front(); first != nil {
		key = first.Value.(string)
	}
	return key
}

// confirmWake makes up for the order of the mirror's two watches. A key that was just deleted would otherwise
// start on demand, and so would a key that was just added or paused.
func (h *holder) confirmWake(ctx context.Context, key string) error {
	switch exists, err := h.runner.store.HasWake(ctx, key); {
	case err != nil:
		return err
	case !exists:
		return errWakeGone
	}
	return h.mirror.catchUp(ctx)
}

// givePlace starts a key with a place that the caller has. It returns false if the key needs none any more.
func (h *holder) givePlace(key string) bool {
	h.mirror.mu.Lock()
	defer h.mirror.mu.Unlock()
	defer h.followDemandLocked(key)
	if !h.lacksPlaceLocked(key) {
		return false
	}
	if h.supervisors[key] == nil {
		h.superviseLocked(key, nil)
	}
	return h.supervisors[key].takePlace()
}

package entity

import (
	"slices"
	"sync"
	"time"
)

// A steady stream of first attempts must not starve the retries. A retry therefore goes first once it
// has been overtaken maxOvertakes times, provided that retries then get at most one part in
// retryShare of the entity's time.
const (
	maxOvertakes = maxDelivery
	retryShare   = 5
)

// An inbox admits the messages for one key one at a time, so that a call waits for at most one message.
// First attempts go before the retries of failed messages, which are likely to be slow and to fail
// again. The zero value is ready.
type inbox struct {
	mu             sync.Mutex // guards the fields below
	admitted       *inboxSlot
	first, retries []*inboxSlot // waiting, oldest first
	overtakes      int          // first attempts that have passed a waiting retry since a retry was admitted
	retryDue       time.Time    // before this time, no retry goes before a first attempt
}

// An inboxSlot is one message's place in an inbox.
type inboxSlot struct {
	retry      bool
	ready      chan struct{} // closed at the admission
	admittedAt time.Time
}

// enter queues a message. The caller must call leave, whether or not the message was admitted.
func (b *inbox) enter(retry bool) *inboxSlot {
	a := &inboxSlot{retry: retry, ready: make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	waiting := b.waitingLocked(retry)
	*waiting = append(*waiting, a)
	b.admitLocked()
	return a
}

// leave ends a message's admission or its wait. It ignores nil.
func (b *inbox) leave(a *inboxSlot) {
	if a == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if a != b.admitted {
		waiting := b.waitingLocked(a.retry)
		*waiting = slices.DeleteFunc(*waiting, func(other *inboxSlot) bool { return other == a })
		return
	}
	if a.retry {
		b.overtakes = 0
		b.retryDue = time.Now().Add((retryShare - 1) * time.Since(a.admittedAt))
	}
	b.admitted = nil
	b.admitLocked()
}

func (b *inbox) admitLocked() {
	if b.admitted != nil || len(b.first)+len(b.retries) == 0 {
		return
	}
	now := time.Now()
	starving := len(b.retries) > 0 && b.overtakes >= maxOvertakes && !now.Before(b.retryDue)
	if len(b.retries) > 0 {
		b.overtakes++
	}
	waiting := b.waitingLocked(starving || len(b.first) == 0)
	b.admitted = (*waiting)[0]
	*waiting = slices.Delete(*waiting, 0, 1)
	b.admitted.admittedAt = now
	close(b.admitted.ready)
}

func (b *inbox) waitingLocked(retry bool) *[]*inboxSlot {
	if retry {
		return &b.retries
	}
	return &b.first
}

package membership

import (
	"context"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// With 100 members or more, each member sends each message 18 times, including all that it learned
// when it joined. After a mass start that would take minutes, and refutations would wait so long that
// live members count as failed. One full exchange carries the same news. So when its queue overflows,
// a member of a large cluster keeps only the freshest messages, and soon makes such an exchange.
const (
	maxBacklog  = 32
	keptBacklog = 4
	resyncDelay = 3 * time.Second // at least, and at most twice that
)

// A backlog limits memberlist's queue of messages.
type backlog struct {
	queue      *memberlist.TransmitLimitedQueue // nil if this version of memberlist keeps it elsewhere
	overflowed atomic.Bool                      // an exchange is pending
	resync     chan struct{}
}

// newBacklog finds the queue, which memberlist does not export.
func newBacklog(list *memberlist.Memberlist) *backlog {
	b := &backlog{resync: make(chan struct{}, 1)}
	if field := reflect.ValueOf(list).Elem().FieldByName("broadcasts"); field.IsValid() && field.Type() == reflect.TypeOf(b.queue) {
		b.queue = (*memberlist.TransmitLimitedQueue)(field.UnsafePointer())
	}
	return b
}

// trim drops messages from the time of an overflow until the exchange.
func (b *backlog) trim() {
	if b.queue == nil {
		return
	}
	if b.queue.NumQueued() > maxBacklog && !b.overflowed.Swap(true) {
		signal(b.resync)
	}
	if b.overflowed.Load() {
		b.queue.Prune(keptBacklog)
	}
}

// resyncLoop makes a full exchange after each overflow, until ctx ends. It prefers the members with
// replicas. They are usually few, so each of them collects the news of many others.
func (m *Membership) resyncLoop(ctx context.Context) {
	b, self := m.gossip.backlog, m.Self()
	for {
		select {
		case <-b.resync:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(resyncDelay + rand.N(resyncDelay)):
		case <-ctx.Done():
			return
		}
		b.overflowed.Store(false)
		up := func(p Member) bool { return p.State == Alive && p.ID != self.ID }
		peers := m.Select(func(p Member) bool { return up(p) && !p.NoReplicas })
		if len(peers) == 0 {
			peers = m.Select(up)
		}
		if len(peers) > 0 {
			p := peers[rand.N(len(peers))]
			_ = m.gossip.join(formatTarget(m.table.recipient(p.ID), p.Addr)) // memberlist's own exchanges follow.
		}
	}
}

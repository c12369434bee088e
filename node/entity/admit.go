package entity

import (
	"fmt"
	"math"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
)

// The limits of the backlog push back on calls and alarms. They must not stop the handlers of messages,
// which are what empties the backlog. Those handlers therefore have a reserve above the limits.
//
// Work from outside can also arrive as messages, whose handlers then fill the reserve. So the upper part
// of a reserve is only for the handlers that empty the same backlog. The first message of a handler gets
// more room still, because it only replaces the handled message.

// The limits for calls and alarms. A message counts as its size in KiB, rounded up.
const (
	maxPairBacklog = 10_000  // from one sender to one receiver
	maxBacklog     = 250_000 // that one kind has sent, on one node
)

type backlogLimits struct{ pair, kind int }

// kindLimit returns the limit of the kind's backlog for the handler's next message.
func (inv *invocation) kindLimit() int {
	limit := inv.t.dispatcher.limits.kind
	if !inv.servesMessage() {
		return limit
	}
	reserve := limit / 4
	if inv.request.Cause.Kind == inv.t.name {
		reserve += limit / 2
	}
	if inv.replaces() {
		reserve += limit / 4
	}
	return limit + reserve
}

// pairLimit returns the limit of a pair's backlog for the handler's next message. A full pair pushes back
// along a chain of entities. If the pair itself waits for room, that chain may be a cycle.
func (inv *invocation) pairLimit(p *pair) int {
	limit := inv.t.dispatcher.limits.pair
	if !inv.servesMessage() {
		return limit
	}
	cause, needsRoom := inv.request.Cause, p.needsRoom.Load()
	sameSender := cause.Kind == inv.t.name && string(cause.Key) == p.from
	samePair := sameSender && inv.message != nil && pairOf(inv.message) == p.pairKey
	switch {
	case inv.replaces() && (samePair || needsRoom):
		return math.MaxInt
	case sameSender || needsRoom:
		return 12 * limit // Each message that was admitted below can become two.
	default:
		return 5 * limit
	}
}

// servesMessage reports whether a message waits for the handler, directly or through inner calls.
func (inv *invocation) servesMessage() bool {
	return inv.request.Cause != nil && inv.request.Cause.Alarm == nil
}

// replaces reports whether the handler's next message takes the place of the message that it handles.
func (inv *invocation) replaces() bool { return inv.message != nil && len(inv.sent) == 0 }

// admit checks the limits for a message that follows earlier messages of its handler to the same
// receiver. It returns the time of the pair's last queued message.
func (inv *invocation) admit(m *pb.Message, earlier int) (last int64, err error) {
	t, limit := inv.t, inv.kindLimit()
	if int(t.dispatcher.weight.Load())+weightOf(m) > limit && !inv.freesRoomFor(m) {
		return 0, fmt.Errorf("%w: the backlog of kind %q on node %s has reached its limit of %d messages or KiB", node.ErrOverloaded, t.name, t.n.Name(), limit)
	}
	t.outbox.mu.Lock()
	defer t.outbox.mu.Unlock()
	p := t.outbox.pairs[pairOf(m)]
	if p == nil {
		return 0, nil
	}
	limit = inv.pairLimit(p)
	if p.weight+earlier+weightOf(m) > limit {
		return 0, fmt.Errorf("%w: the backlog for this receiver has reached its limit of %d messages or KiB", node.ErrOverloaded, limit)
	}
	return p.queue[len(p.queue)-1].Origin.Sent, nil
}

// freesRoomFor reports whether m replaces a message of at least its weight in this server's backlog.
func (inv *invocation) freesRoomFor(m *pb.Message) bool {
	if !inv.replaces() || inv.message.Origin.Kind != inv.t.name || weightOf(inv.message) < weightOf(m) {
		return false
	}
	for _, t := range inv.t.ownerships.Range {
		if t.(*ownership).outbox.has(pairOf(inv.message)) {
			return true
		}
	}
	return false
}

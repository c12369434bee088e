package entity

import (
	"fmt"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
)

// The limits of the backlog push back on calls and alarms. They must not stop the handlers of messages,
// which are what empties the backlog. Those handlers therefore have a reserve above the limits.
//
// The reserve can fill up too, so the first message of such a handler has further exemptions. That message
// only replaces the handled message. A full pair refuses it to push back along a chain of entities, unless
// the pair itself waits for room, because the chain may then be a cycle.

// The limits for calls and alarms. A message counts once for each KiB that it begins.
const (
	maxPairBacklog = 10_000  // from one sender to one receiver
	maxBacklog     = 250_000 // that one kind has sent, on one node
)

type backlogLimits struct{ pair, kind int }

// limits returns the limits for the handler's next message.
func (inv *invocation) limits() backlogLimits {
	l := inv.t.dispatcher.limits
	switch {
	case inv.replaces():
		return backlogLimits{pair: 5 * l.pair, kind: 2 * l.kind}
	case inv.servesMessage():
		return backlogLimits{pair: 5 * l.pair, kind: l.kind * 3 / 2}
	default:
		return l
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
	t, limits := inv.t, inv.limits()
	if int(t.dispatcher.weight.Load())+weightOf(m) > limits.kind && !inv.freesRoomFor(m) {
		return 0, fmt.Errorf("%w: the backlog of kind %q on node %s has reached its limit of %d messages or KiB", node.ErrOverloaded, t.name, t.n.Name(), limits.kind)
	}
	t.outbox.mu.Lock()
	defer t.outbox.mu.Unlock()
	p := t.outbox.pairs[pairOf(m)]
	if p == nil {
		return 0, nil
	}
	exempt := inv.replaces() && (p.needsRoom.Load() || inv.message.Origin.Kind == t.name && pairOf(inv.message) == p.pairKey)
	if p.weight+earlier+weightOf(m) > limits.pair && !exempt {
		return 0, fmt.Errorf("%w: the backlog for this receiver has reached its limit of %d messages or KiB", node.ErrOverloaded, limits.pair)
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

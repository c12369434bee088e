package entity

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// The limits of one delivery.
const (
	maxDelivery       = 64
	maxDeliveryWeight = 512
)

// An outbox is the copy in memory of the messages that an ownership's entities have sent.
type outbox struct {
	t      *ownership
	loaded syncx.Signal // fires once the messages of earlier ownerships are queued

	mu    sync.Mutex         // guards the fields below, and the marked fields of the pairs
	pairs map[pairKey]*pair  // nil once the ownership has ended
	found map[receiptID]bool // the queued messages of earlier ownerships
}

// An address names an entity.
type address struct{ kind, key string }

type pairKey struct {
	from string
	to   address
}

// A pair has the messages from one sender to one receiver. It exists while there are any, and has one
// attempt at a time.
type pair struct {
	pairKey
	outbox  *outbox
	pause   time.Duration // after the last attempt
	failing bool          // the first message has failed at the receiver
	stalled time.Time     // the start of the attempts that have not reached the receiver, or zero

	verify    atomic.Bool // an operator may have seen the messages, and discarded some
	discarded atomic.Bool // an operator may have discarded messages since the last attempt began
	needsRoom atomic.Bool // a full backlog has made the receiver's handler fail

	// The outbox's mutex guards the fields below.
	queue  []*queuedMessage
	weight int
	retry  *time.Timer
}

// A queuedMessage is a message that waits for its delivery.
type queuedMessage struct {
	*pb.Message
	// A write with an unknown outcome can still commit while the sender's record has the revision base.
	uncertain bool
	base      node.Revision
}

func pairOf(m *pb.Message) pairKey {
	return pairKey{string(m.Origin.Key), address{m.Kind, string(m.Key)}}
}

func weightOf(m *pb.Message) int { return 1 + (len(m.Body)+len(m.Key)+len(m.Origin.Key)-1)>>10 }

func newOutbox(t *ownership) *outbox {
	return &outbox{t: t, pairs: map[pairKey]*pair{}, found: map[receiptID]bool{}}
}

// load queues the stored messages that this ownership has not sent itself.
func (o *outbox) load() error {
	t := o.t
	prefix := t.keys.Outbox(t.schedule.bucket)
	var page []*queuedMessage
	for r, err := range records(t.life, t.shard, prefix, endOf(prefix), indexPage) {
		if err != nil {
			return err
		}
		if m, err := decodeMessage(r); err != nil {
			t.log.Error("cannot read a message", "err", err)
		} else if m.Tenure != t.id && t.contains(string(m.Origin.Key)) {
			page = append(page, &queuedMessage{Message: m})
		}
		if len(page) == indexPage {
			o.add(page)
			page = nil
		}
	}
	o.add(page)
	o.loaded.Fire()
	return nil
}

func decodeMessage(r node.Record) (*pb.Message, error) {
	m := &pb.Message{}
	err := unmarshalStored(r, m)
	if err == nil && (m.Origin == nil || messageName(m.Origin) != r.Key) {
		err = fmt.Errorf("%w: the record %q is damaged", node.ErrBadValue, r.Key)
	}
	return m, err
}

func (o *outbox) has(key pairKey) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pairs[key] != nil
}

// post queues the messages of a write that has ended with err.
func (o *outbox) post(sent []*pb.Message, base node.Revision, err error) {
	if err != nil && !errors.Is(err, node.ErrUnknown) {
		return
	}
	var queued []*queuedMessage
	for _, m := range sent {
		queued = append(queued, &queuedMessage{Message: m, uncertain: err != nil, base: base})
	}
	o.add(queued)
}

// add queues the messages in one step. A delivery that began after the first message would leave the
// others to a second delivery, which can wait behind another slow retry at the receiver.
func (o *outbox) add(messages []*queuedMessage) {
	if len(messages) == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range messages {
		o.addLocked(m)
	}
}

func (o *outbox) addLocked(m *queuedMessage) {
	if o.pairs == nil || o.found[receiptOf(m.Origin)] {
		return
	}
	key, inherited := pairOf(m.Message), m.Tenure != o.t.id
	if inherited {
		o.found[receiptOf(m.Origin)] = true
	}
	p := o.pairs[key]
	if p == nil {
		p = &pair{pairKey: key, outbox: o, failing: m.Failures > 0}
		p.verify.Store(inherited)
		o.pairs[key] = p
		o.t.dispatcher.dispatch(p)
	}
	p.queue = append(p.queue, m)
	p.countLocked(m, 1)
}

func (p *pair) countLocked(m *queuedMessage, sign int) {
	c, weight := p.outbox.t.dispatcher, sign*weightOf(m.Message)
	p.weight += weight
	c.weight.Add(int64(weight))
	if !m.uncertain {
		c.backlog.Add(int64(sign))
	}
}

// markCommitted records that an uncertain message was found in the shard.
func (o *outbox) markCommitted(m *queuedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pairs != nil {
		m.uncertain = false
		o.t.dispatcher.backlog.Add(1)
	}
}

// next returns the messages for the pair's next attempt. An uncertain message goes alone.
func (p *pair) next() (next []*queuedMessage) {
	p.outbox.mu.Lock()
	defer p.outbox.mu.Unlock()
	weight := 0
	for i, m := range p.queue {
		weight += weightOf(m.Message)
		full := i == maxDelivery || weight > maxDeliveryWeight
		goesAlone := m.uncertain || p.queue[0].uncertain
		if i > 0 && (full || goesAlone) {
			break
		}
		next = append(next, m)
	}
	return next
}

// advance ends an attempt that has dealt with the first messages. The next attempt follows p.pause.
func (p *pair) advance(done int) {
	o := p.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pairs == nil {
		return
	}
	p.dropLocked(done)
	p.failing = len(p.queue) > 0 && p.queue[0].Failures > 0
	if done > 0 && p.weight < o.t.dispatcher.limits.pair {
		p.needsRoom.Store(false)
	}
	switch {
	case len(p.queue) == 0:
		delete(o.pairs, p.pairKey)
	case p.pause == 0 || p.discarded.Load():
		o.t.dispatcher.dispatch(p)
	default:
		p.retry = time.AfterFunc(p.pause-rand.N(p.pause/4), func() { o.t.dispatcher.dispatch(p) })
	}
}

func (p *pair) dropLocked(count int) {
	for _, m := range p.queue[:count] {
		p.countLocked(m, -1)
		delete(p.outbox.found, receiptOf(m.Origin))
	}
	clear(p.queue[:count])
	p.queue = p.queue[count:]
}

// retryNow makes a sender's pairs look for discarded messages, and ends their backoff.
func (o *outbox) retryNow(from string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.pairs {
		if p.from != from {
			continue
		}
		p.verify.Store(true)
		p.discarded.Store(true)
		if p.retry != nil && p.retry.Stop() {
			o.t.dispatcher.dispatch(p)
		}
	}
}

func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.pairs {
		p.dropLocked(len(p.queue))
		if p.retry != nil {
			p.retry.Stop()
		}
	}
	o.pairs = nil
}

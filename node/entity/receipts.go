package entity

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A message takes effect together with a receipt in the receiver's record. A sweep removes the receipt
// once the message has left its outbox, so receipts do not grow with past senders.
//
// An old attempt can arrive after the sweep. The record therefore keeps the latest time of any message
// that it has forgotten. A message with a later time and no receipt is new. Any other message runs only
// if the receiver finds it in the outbox. A wrong clock costs only that read.

const (
	// sweepAbove is the size of the receipts from which they are worth a write.
	sweepAbove = 512
	// maxReceiptTable stops deliveries before their receipts leave no room for the results of calls.
	maxReceiptTable = maxResultTable * 3 / 4
)

// A receiptID identifies a message.
type receiptID struct {
	sent  int64
	nonce uint64
}

func receiptOf(o *pb.Origin) receiptID { return receiptID{o.Sent, o.Nonce} }

func hasReceipt(r *pb.Record, o *pb.Origin) bool {
	return slices.ContainsFunc(r.Receipts, func(x *pb.Origin) bool { return receiptOf(x) == receiptOf(o) })
}

func (a *activation) findReceipt(o *pb.Origin) (found, maybeForgotten, full bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.record
	full = a.lacksRoomLocked(o)
	if full {
		expireResults(r, a.t.id, a.t.clock())
		a.startSweepLocked()
	}
	return hasReceipt(r, o), o.Sent <= r.Forgotten, full
}

// lacksRoomLocked reports whether the receipts from a sender's shard take more room than is left. They
// cannot be swept while that shard is down, and must not keep out the messages from other shards.
func (a *activation) lacksRoomLocked(o *pb.Origin) bool {
	left := maxReceiptTable - (a.record.SizeVT() - a.record.State.SizeVT())
	if left > maxReceiptTable/2 {
		return false
	}
	for _, x := range a.receiptsFromLocked(shardOf(a.t.n, o).ID()) {
		left -= x.SizeVT()
	}
	return left < 0
}

func (a *activation) receiptsFromLocked(shard int) []*pb.Origin {
	return slices.DeleteFunc(slices.Clone(a.record.Receipts), func(o *pb.Origin) bool { return shardOf(a.t.n, o).ID() != shard })
}

// planExpiry returns the TTL of a record. The record of a deleted entity must outlast its receipts. An
// entry in the alarm index then makes sure that a later holder sweeps them, and renews the TTL.
func planExpiry(r *pb.Record) time.Duration {
	if r.State == nil && len(r.Receipts) > 0 {
		r.Wake = cmp.Or(r.Wake, time.Now().Add(time.Minute).UnixNano())
		return fsm.MaxRecordTTL
	}
	if r.Alarm == nil {
		r.Wake = 0
	}
	if r.State == nil {
		return resultLifetime
	}
	return 0
}

func needsSweep(r *pb.Record) bool {
	size := 0
	return slices.ContainsFunc(r.Receipts, func(o *pb.Origin) bool {
		size += o.SizeVT()
		return size > sweepAbove || r.State == nil
	})
}

// startSweepLocked starts a sweep for each shard of the senders, so that no shard waits for another.
func (a *activation) startSweepLocked() {
	if !needsSweep(a.record) {
		return
	}
	for _, o := range a.record.Receipts {
		if shard := shardOf(a.t.n, o).ID(); !slices.Contains(a.sweeping, shard) {
			a.sweeping = append(a.sweeping, shard)
			a.t.cache.retain(a.cell)
			a.t.tasks.Go(func() { a.sweep(shard) }) // Stops when few receipts are left, or with the activation.
		}
	}
}

func (a *activation) sweep(shard int) {
	t := a.t
	defer t.cache.release(a.cell, 1)
	for pause := 2 * removalDelay; syncx.Sleep(t.life, pause); {
		receipts := a.receiptsToSweep(shard)
		if receipts == nil {
			return
		} else if t.awaitResume(t.life) != nil {
			continue
		}
		completed, _ := haveCompleted(t.life, t.n, receipts) // The next round repeats a failed read.
		gone := map[receiptID]bool{}
		for i, o := range receipts {
			if completed[i] && !t.pins.has(o) {
				gone[receiptOf(o)] = true
			}
		}
		pause = syncx.Backoff(pause, 0, 2*maxCallPause)
		if len(gone) > 0 {
			pause = 2 * removalDelay
			_, _ = a.join(forget(gone)) // After a failure, the entity's next write starts another sweep.
		}
	}
}

// receiptsToSweep returns nil if the sweep is over.
func (a *activation) receiptsToSweep(shard int) []*pb.Origin {
	a.mu.Lock()
	defer a.mu.Unlock()
	if receipts := a.receiptsFromLocked(shard); len(receipts) > 0 && !a.failed && needsSweep(a.record) {
		return receipts
	}
	a.sweeping = slices.DeleteFunc(a.sweeping, func(s int) bool { return s == shard })
	return nil
}

func forget(gone map[receiptID]bool) change {
	return func(r *pb.Record, b *batch) {
		for id := range gone {
			r.Forgotten = max(r.Forgotten, id.sent)
		}
		r.Receipts, b.receipts = slices.DeleteFunc(r.Receipts, func(o *pb.Origin) bool { return gone[receiptOf(o)] }), true
	}
}

// pins has the messages whose receipts must stay. An attempt that has found a message in its outbox
// relies on the receipt if another attempt overtakes it.
type pins struct {
	mu     sync.Mutex // guards counts
	counts map[receiptID]int
}

func (p *pins) pin(origins []*pb.Origin) (unpin func()) {
	p.add(origins, 1)
	return func() { p.add(origins, -1) }
}

func (p *pins) add(origins []*pb.Origin, delta int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts == nil {
		p.counts = map[receiptID]int{}
	}
	for _, o := range origins {
		p.counts[receiptOf(o)] += delta
		if p.counts[receiptOf(o)] == 0 {
			delete(p.counts, receiptOf(o))
		}
	}
}

func (p *pins) has(o *pb.Origin) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[receiptOf(o)] > 0
}

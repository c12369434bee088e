package entity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// An activation is an entity's record in memory, from its load until a write fails or the ownership
// ends. Handlers change the record in turn without waiting for its write. Each handler then joins
// the open batch, and its answer waits for that batch. Batches commit one at a time, and a failed
// batch fails the next one too.
type activation struct {
	t        *ownership
	cell     *cell
	stored   committed // used only by the writer
	lastSent int64     // Origin.Sent of the latest message; guarded by the turn

	mu        sync.Mutex // guards the fields below
	record    *pb.Record
	open      *batch
	writing   *batch // not nil while the writer runs
	unsettled bool   // a write of that batch had an unknown outcome
	failed    bool
	sweeping  []int              // the senders' shards whose receipts are being swept
	lookups   map[string]*lookup // by the name of the result
}

// committed describes an entity's records in the shard.
type committed struct {
	revision node.Revision
	wake     int64  // the time of the entry in the alarm index, or 0
	marker   string // the value of the alarm's marker, or ""
}

func committedOf(r *pb.Record, revision node.Revision) committed {
	return committed{revision: revision, wake: r.Wake, marker: markerOf(r)}
}

// activate returns the cell's activation once it can take another handler. The caller has the turn.
func (t *ownership) activate(ctx context.Context, c *cell) (*activation, error) {
	for a := c.active.Load(); a != nil && a.t == t; {
		wait, failed := a.obstacle()
		if failed {
			break
		} else if wait == nil {
			return a, nil
		}
		select {
		case <-wait.done:
		case <-ctx.Done():
			return nil, errors.New("the entity's previous write has not committed")
		}
	}
	record := &pb.Record{}
	revision, err := readStored(ctx, t.shard, t.keys.State(c.key), record)
	if err != nil {
		return nil, err
	}
	expireResults(record, t.id, t.clock())
	a := &activation{t: t, cell: c, record: record, stored: committedOf(record, revision)}
	c.active.Store(a)
	return a, nil
}

// obstacle returns the batch for which the next handler must wait, if there is one.
func (a *activation) obstacle() (wait *batch, failed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unsettled || a.cell.noSpace.Load() || a.open.lacksRoom(1, 1) {
		wait = a.writing
	}
	return wait, a.failed
}

// makeRoom waits until the open batch can take the messages of a handler, which has the turn.
func (a *activation) makeRoom(ctx context.Context, records, bytes int) error {
	for records > 0 {
		a.mu.Lock()
		full, writing := a.open.lacksRoom(records, bytes), a.writing
		a.mu.Unlock()
		if !full {
			break
		}
		_ = writing.await(ctx) // join reports a failed write.
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// A change is what a handler does to the record and adds to its batch.
type change func(*pb.Record, *batch)

// join applies a change, which may be nil, and returns the batch that will commit or confirm it.
func (a *activation) join(apply change) (*batch, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failed {
		return nil, errStale
	}
	if a.writing == nil && !a.t.writers.Enter() {
		return nil, errMoving
	}
	if a.open == nil {
		a.open = &batch{done: make(chan struct{})}
	}
	b := a.open
	if apply != nil {
		b.changes++
		apply(a.record, b)
	}
	if a.writing == nil {
		a.writing = b
		a.t.cache.retain(a.cell)
		go a.writeBatches() // Stops when no batch is left, or with the ownership, which waits for it.
	}
	return b, nil
}

func (a *activation) writeBatches() {
	defer a.t.writers.Leave()
	defer a.t.cache.release(a.cell, 1)
	for more := true; more; {
		if b, ops, next := a.closeBatch(); ops != nil {
			err := a.commit(ops, next, b.receipts)
			a.t.outbox.post(b.sent, a.stored.revision, err)
			more = a.finishBatch(err)
		} else {
			more = a.finishBatch(a.confirm())
		}
	}
}

// closeBatch ends the open batch. It returns the batch's writes, if any, and what they will store.
func (a *activation) closeBatch() (b *batch, ops []node.Op, next committed) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t, key, b := a.t, a.cell.key, a.open
	a.open = nil
	if b.changes == 0 {
		return b, nil, next
	}
	expireResults(a.record, t.id, t.clock())
	ttl := planExpiry(a.record)
	put := node.PutOp(t.keys.State(key), marshalStored(a.record), &node.PutOptions{TTL: ttl})
	ops, next = append([]node.Op{put}, b.records...), committedOf(a.record, 0)
	if next.wake != a.stored.wake && a.stored.wake != 0 {
		ops = append(ops, node.DeleteOp(t.schedule.entry(a.stored.wake, key)))
	}
	if next.wake != a.stored.wake && next.wake != 0 {
		ops = append(ops, node.PutOp(t.schedule.entry(next.wake, key), nil, nil))
	}
	if next.marker != a.stored.marker && next.marker == "" {
		ops = append(ops, node.DeleteOp(t.keys.Marker(t.schedule.bucket, key)))
	} else if next.marker != a.stored.marker {
		ops = append(ops, node.PutOp(t.keys.Marker(t.schedule.bucket, key), []byte(next.marker), nil))
	}
	return b, ops, next
}

// finishBatch releases the answers of the batch that was written, and reports whether another waits.
func (a *activation) finishBatch(err error) (more bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.writing.changes > 0 {
		a.cell.noSpace.Store(errors.Is(err, node.ErrNoSpace))
	}
	if a.writing.changes > 1 && errors.Is(err, node.ErrNoSpace) {
		// Hide ErrNoSpace, which callers do not retry. The batch may include a deletion that a full disk
		// allows, and with noSpace set, each retry gets a batch of its own.
		err = errors.New(err.Error())
	}
	a.writing.err, a.failed, a.unsettled = err, err != nil, false
	close(a.writing.done)
	if err == nil && a.writing.changes > 0 {
		a.startSweepLocked()
	}
	if a.failed && a.open != nil {
		a.open.err = errors.New("an earlier write of the entity failed")
		close(a.open.done)
		a.open = nil
	}
	a.writing = a.open
	return a.writing != nil
}

// commit writes a batch if the record is still the one that was loaded.
//
// After an unknown outcome it repeats the transaction, of which at most one copy can succeed. Once
// the shard has answered, the revision or the hold has changed, so no copy can commit later.
// That does not hold for a full disk or a backup's pause. The key is served again anyway, because a late
// copy fails the next condition or confirmation, or fails its own.
func (a *activation) commit(ops []node.Op, next committed, pausable bool) error {
	t := a.t
	txn := node.Txn{If: []node.Cond{node.ModIs(ops[0].Key, a.stored.revision)}, Then: ops}
	if pausable {
		txn.If = append(txn.If, node.KeyAbsent(keyspace.Pause))
	}
	for pause := time.Duration(0); ; {
		result, err := t.shard.Txn(t.life, txn)
		if err == nil && result.Succeeded {
			next.revision = result.Revision
			a.stored = next
			t.schedule.notify(next.wake)
			return nil
		}
		settled := err == nil || errors.Is(err, node.ErrFenced) || errors.Is(err, node.ErrNoSpace)
		if err == nil {
			err = errStale
			if pausable {
				t.pause().suspected.Store(true)
			}
		}
		if pause == 0 && !errors.Is(err, node.ErrUnknown) {
			return err
		}
		a.mu.Lock()
		a.unsettled = true
		a.mu.Unlock()
		pause = syncx.Backoff(pause, minCallPause, maxCallPause)
		if settled || !syncx.Sleep(t.life, pause) {
			t.schedule.notify(next.wake)
			return fmt.Errorf("%w: %v", node.ErrUnknown, err)
		}
	}
}

// confirm asks the shard's owner whether the record is still current. A valid hold does not prove
// that, because a forced release does not wait for the holder.
func (a *activation) confirm() error {
	r, err := a.t.shard.Get(a.t.life, a.t.keys.State(a.cell.key))
	if err != nil && !isAbsent(err) {
		return err
	} else if r.Mod != a.stored.revision {
		return errStale
	}
	return nil
}

// memory estimates the bytes that the record takes. The cell must have no users.
func (a *activation) memory() int {
	if a == nil {
		return 0
	}
	const perMessage = 200
	size := a.record.SizeVT() * 9 / 8 // Allocations are rounded up.
	size += perMessage * len(a.record.Receipts)
	for _, c := range a.record.Callers {
		size += perMessage * (1 + len(c.Lanes))
	}
	return size
}

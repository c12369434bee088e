package entity

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// removalDelay is how long delivered messages gather, so that one transaction deletes many.
const removalDelay = 50 * time.Millisecond

// A remover deletes the records of delivered messages in the background. That needs no hold. A message
// counts toward the backlog until its record is gone.
type remover struct {
	c       *dispatcher
	running *syncx.Gate // counts the goroutines

	mu    sync.Mutex       // guards names
	names map[int][]string // by shard; has an element while a goroutine deletes them
}

func newRemover(c *dispatcher) *remover {
	return &remover{c: c, running: syncx.NewGate(), names: map[int][]string{}}
}

func (r *remover) remove(shard int, messages []*pb.Message) {
	for _, m := range messages {
		r.queue(shard, messageName(m.Origin))
	}
}

// flush gives the queued deletions time to finish. The next holder deals with any that remain.
func (r *remover) flush() {
	syncx.SleepOrWake(r.c.ctx, r.running.Close(), removalDelay+r.c.n.DrainTimeout()/4)
}

func (r *remover) queue(shard int, names ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.c.backlog.Add(int64(len(names)))
	earlier, running := r.names[shard]
	r.names[shard] = append(earlier, names...)
	if !running && r.running.Enter() {
		r.c.tasks.Go(func() { r.run(shard) }) // Stops when no record is left, or with the dispatcher.
	}
}

// take returns the queued names. If there are none, the shard's goroutine must stop.
func (r *remover) take(shard int) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := r.names[shard]
	r.names[shard] = nil
	if names == nil {
		delete(r.names, shard)
	}
	return names
}

func (r *remover) run(shard int) {
	defer r.running.Leave()
	for syncx.Sleep(r.c.ctx, removalDelay) {
		names := r.take(shard)
		if names == nil {
			return
		}
		// Two ownerships may have delivered a message, and a transaction may name a key only once.
		slices.Sort(names)
		var writes sync.WaitGroup
		for part := range slices.Chunk(slices.Compact(names), fsm.MaxTxnOps) {
			writes.Go(func() { // Stops with the write.
				if _, err := r.c.n.ShardAt(shard).Txn(r.c.ctx, deletion(part...)); err != nil && !errors.Is(err, node.ErrClosed) {
					r.queue(shard, part...)
				}
			})
		}
		writes.Wait()
		r.c.backlog.Add(-int64(len(names)))
	}
}

func deletion(names ...string) (txn node.Txn) {
	for _, name := range names {
		txn.Then = append(txn.Then, node.DeleteOp(name))
	}
	return txn
}

package task

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A mirror is a copy of the set's records in one shard. It holds the shard's gate. All partitions
// of a node in that shard share the mirror, so that each costs no watch, listing or lock of its own.
type mirror struct {
	runner *runner
	shard  *node.Shard
	groups int // the number of buckets in all shards
	users  int // guarded by runner.mu

	life   context.Context // ends when the gate is lost, the watch fails or the mirror is closed
	end    context.CancelCauseFunc
	closed chan struct{}
	loaded syncx.Signal // fires after the first listing
	gate   *node.Lock   // set before loaded fires

	advanced syncx.Notifier // fires when revision rises

	mu       sync.Mutex // guards the fields below, the buckets, and the slots of their holders
	revision node.Revision
	buckets  map[int]*bucket
}

// A bucket has the keys of a shard, or of one of the partitions that the pool was created with. The
// halves of a doubled partition share their bucket.
type bucket struct {
	values  map[string][]byte
	holders []*holder
}

func (b *bucket) holderOf(key string) *holder {
	for _, h := range b.holders {
		if h.keys.contains(key) {
			return h
		}
	}
	return nil
}

func newMirror(r *runner, shard *node.Shard) *mirror {
	m := &mirror{runner: r, shard: shard, groups: r.shards, closed: make(chan struct{}), buckets: map[int]*bucket{}}
	if r.pool != nil {
		m.groups = r.pool.InitialPartitions()
	}
	m.life, m.end = context.WithCancelCause(context.Background())
	return m
}

// close ends a mirror under which no task runs.
func (m *mirror) close() {
	m.end(node.ErrClosed)
	close(m.closed)
}

// follow enters the gate and applies changes. It leaves the gate when the mirror is closed.
func (m *mirror) follow() {
	r := m.runner
	gate, err := r.enterGate(m.life, m.shard, definitionOf(r.pool))
	if err != nil {
		m.end(err)
		return
	}
	m.gate = gate
	ctx := gate.Context(m.life)
	context.AfterFunc(ctx, func() { m.end(context.Cause(ctx)) }) // Runs once. The watch may be busy.
	for e, err := range m.shard.Watch(ctx, r.prefix, &node.WatchOptions{Initial: true, Relist: true}) {
		if err != nil {
			m.end(err)
			break
		}
		m.apply(e)
	}
	<-m.closed
	releasing, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = gate.Unlock(releasing) // After an error, the node releases the lock in the background.
}

func (m *mirror) apply(e node.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if key := strings.TrimPrefix(e.Record.Key, m.runner.prefix); key != "" {
		b := m.bucketOfLocked(key)
		if e.Type == node.EventDelete {
			delete(b.values, key)
		} else {
			b.values[key] = e.Record.Value
		}
		if h := b.holderOf(key); h != nil {
			h.reconcileLocked(key)
		}
	}
	if !e.More {
		m.revision = e.Revision
		m.advanced.Notify()
		m.loaded.Fire()
	}
}

func (m *mirror) bucketOfLocked(key string) *bucket { return m.bucketLocked(groupOf(key, m.groups)) }

func (m *mirror) bucketLocked(index int) *bucket {
	b := m.buckets[index]
	if b == nil {
		b = &bucket{values: map[string][]byte{}}
		m.buckets[index] = b
	}
	return b
}

// catchUp waits until the mirror has every change that was acknowledged before the call.
func (m *mirror) catchUp(ctx context.Context) error {
	if err := m.await(ctx, m.loaded.Done()); err != nil {
		return err
	}
	marker, err := m.shard.Get(ctx, m.runner.marker())
	if err != nil && !isAbsent(err) {
		return err
	}
	for {
		advanced := m.advanced.Next()
		m.mu.Lock()
		revision := m.revision
		m.mu.Unlock()
		if revision >= marker.Mod {
			return nil
		}
		if err := m.await(ctx, advanced); err != nil {
			return err
		}
	}
}

// await waits for c. It fails if ctx or the mirror ends first.
func (m *mirror) await(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-m.life.Done():
		return context.Cause(m.life)
	}
}

package pool

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
)

// retryInterval is the pause after a failed call to the cluster.
const retryInterval = 200 * time.Millisecond

// A Pool is one node's handle to a named set of partitions. It follows the pool's plan in the
// background, and is safe for concurrent use.
type Pool struct {
	n         *node.Node
	name      string
	keys      keyspace
	home      *node.Shard // has the definition, the workers and the plan
	keeper    *definitions.Keeper
	shards    int
	log       hclog.Logger
	scheduler *lockScheduler

	life context.Context // ends at Close and with the node
	stop context.CancelCauseFunc
	done chan struct{} // closed when the updates have ended

	view        atomic.Pointer[view]
	viewChanged syncx.Notifier
	held        sync.Map       // from a partitionID to the *Partition, until its handover begins
	rerouted    syncx.Notifier // fires with viewChanged, and when held gains a partition
	moving      sync.Map       // from a partitionID to the *slot that waits for its handover
	calls       *call.Target
	// formerAssignees maps the index of a partition to the worker that had it before this node.
	formerAssignees sync.Map

	implicit    atomic.Bool  // only the library has opened this handle; see bridge.Implicit
	maxCourtesy atomic.Int64 // set by a shutdown with a deadline

	owning  atomic.Bool // Own is running
	joining sync.Mutex  // guards current
	current *worker     // the latest worker, or nil
}

// Open returns the pool with the given name, which is 1 to 200 bytes of printable text without a
// slash. It waits for a quorum until ctx ends, and ctx bounds only that wait.
//
// If the pool does not exist, Open creates it with that many partitions, 1 to [MaxPartitions].
// Choose a multiple of Config.Shards; see [Pool.Shard]. If the pool exists, partitions may be:
//
//   - its number of partitions, or a number that it had before, which changes nothing;
//   - twice its number, which doubles the pool as [Pool.Resize] does;
//   - zero, which never creates or changes a pool, and gives node.ErrNotFound if there is none.
//
// Any other number gives [ErrMismatch]. A rolling restart with a doubled number therefore works,
// and so does its rollback: every worker uses the pool's current number, whatever it requested.
//
// The other errors are those of node.Shard.Put. Open can be repeated after any of them.
func Open(ctx context.Context, n *node.Node, name string, partitions int) (*Pool, error) {
	p, err := open(ctx, n, name, partitions)
	for base.IsOutage(err) && syncx.Sleep(ctx, retryInterval) { // Each call gives up after RequestTimeout.
		p, err = open(ctx, n, name, partitions)
	}
	if base.IsOutage(err) && !errors.Is(err, context.Cause(ctx)) {
		err = fmt.Errorf("%w: %w", err, syncx.Cause(ctx))
	}
	if err != nil {
		return nil, fmt.Errorf("open pool %.200q: %w", name, err)
	}
	return p, nil
}

func open(ctx context.Context, n *node.Node, name string, partitions int) (*Pool, error) {
	if err := validate(n, name); err != nil {
		return nil, err
	}
	defer bridge.Of(n).Work.Expect()()
	if _, err := define(ctx, n, name, partitions); err != nil {
		return nil, err
	}
	v, err := readView(ctx, n, name)
	if err != nil {
		return nil, err
	}
	p := &Pool{
		n: n, name: name, keys: keyspaceOf(name), home: n.Shard(name), shards: countShards(n),
		log: n.Logger().With("pool", name), done: make(chan struct{}), keeper: newKeeper(n, name),
	}
	if _, err := p.keeper.Observe(ctx, v.listedDefinition, v.revision); err != nil {
		return nil, err
	}
	p.scheduler = newLockScheduler(p.shards)
	p.view.Store(v)
	p.calls = bridge.Of(n).Calls.Shards.Via(name, route{p})
	p.life, p.stop = context.WithCancelCause(base.InBackground(context.WithoutCancel(ctx)))
	handles := bridge.NamedOf[Pool](n) // Package task looks for a handle there.
	p.implicit.Store(bridge.IsImplicit(ctx))
	first := handles.Add(name, p)
	if first != p && (p.implicit.Load() || first.implicit.Swap(false)) {
		p.stop(nil)
		return first, nil
	}
	go func() { // Stops at Close, which waits for it, or with the node.
		defer close(p.done)
		defer handles.Remove(name, p)
		defer p.keeper.Register()()
		var watching sync.WaitGroup
		defer watching.Wait()
		watching.Go(func() { p.watchUnattended(p.life) }) // Stops with p.life.
		p.stop(p.follow(p.life))
	}()
	return p, nil
}

// Name returns the pool's name.
func (p *Pool) Name() string { return p.name }

// Partitions returns the current number of partitions, as far as this node knows.
func (p *Pool) Partitions() int { return p.view.Load().Partitions }

// InitialPartitions returns the number of partitions with which the pool was created.
func (p *Pool) InitialPartitions() int { return p.view.Load().Initial }

// PartitionOf returns the partition of a key, from 0 to Partitions()-1. It is the key's 64-bit
// xxHash modulo the number of partitions. In a callback, use [Partition.Contains] instead, because
// the pool may be doubled at any time.
func (p *Pool) PartitionOf(key string) int {
	return partitionOf(xxhash.Sum64String(key), p.Partitions()).index
}

// Shard returns the shard that has the lock of the key's partition. Only records in that shard can
// be guarded by the partition. The result never changes. If the pool was created with a multiple of
// Config.Shards as its number of partitions, the result is the same as that of node.Node.Shard.
func (p *Pool) Shard(key string) *node.Shard { return p.shardOf(p.PartitionOf(key)) }

func (p *Pool) shardOf(index int) *node.Shard {
	return p.n.ShardAt(p.view.Load().shardOf(index, p.shards))
}

// Resize doubles the pool if partitions is twice its current number. Partition i of N then splits
// into i and i+N. Its holder drains it as in a handover, and both halves start with larger tokens.
// Resize returns once the new number is stored, and the workers follow within seconds.
//
// A number that the pool has or had changes nothing, so Resize can be repeated after any error.
// Any other number gives [ErrMismatch]. The other errors are those of node.Shard.Put.
// If a restored backup has caught a doubling in progress, the workers complete that doubling.
func (p *Pool) Resize(ctx context.Context, partitions int) error {
	if partitions == 0 {
		return fmt.Errorf("resize pool %q: %w: 0 partitions: give twice the current number", p.name, node.ErrInvalid)
	}
	if _, err := define(ctx, p.n, p.name, partitions); err != nil {
		return fmt.Errorf("resize pool %q: %w", p.name, err)
	}
	return nil
}

// Close stops following the plan, and ends [Pool.Own], [Pool.Serve] and [Pool.WatchOwners] with
// node.ErrClosed. It does not wait for them. The pool's handlers get no more calls. A pool also
// closes with its node. Close is idempotent.
func (p *Pool) Close() {
	p.stop(node.ErrClosed)
	<-p.done
}

// bind returns a context that also ends when the pool is closed.
func (p *Pool) bind(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(p.life, func() { cancel(context.Cause(p.life)) }) // Runs at most once.
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

// awaitAll waits for all channels. It returns false if ctx ends first.
func awaitAll(ctx context.Context, channels []chan struct{}) bool {
	for _, c := range channels {
		_ = syncx.Await(ctx, c)
	}
	return ctx.Err() == nil
}

package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
)

// courtesy limits each wait that only makes a handover smoother: for the next holder to queue, and
// for the cluster to confirm a release or a departure.
const courtesy = time.Second

// Own makes this node a worker of the pool, and runs fn for every partition that the node holds,
// each in its own goroutine. It has the contract of node.Node.Own, with partitions for shards.
//
// Own blocks until ctx ends, the pool is closed or the node stops, and then until all of its
// callbacks have returned. It returns the cause of ctx or node.ErrClosed. It fails at once with
// node.ErrInvalid if fn is nil or opts is out of range, and with node.ErrConflict if the node is
// already a worker of this pool.
//
// # Fencing
//
// Writes in fn are not fenced automatically. Write records through a guarded view, and send
// [Partition.Token] with every write to another system:
//
//	_, err := n.Shard(key).Guarded(part).Put(ctx, key, value, nil)
//
// # Cancellation
//
// The context passed to fn is canceled when ctx ends, when the partition is lost, and at every
// handover, which includes a doubling and Node.Shutdown. A handover waits for fn, and for the
// requests of [Pool.Forward], for up to Config.DrainTimeout. The partition is held until then, and
// released afterwards even if they are still running. The context also ends when fn returns.
//
// # Results of fn
//
// If fn returns nil, it is not run again under the same token, and the node keeps the partition. If
// fn returns an error, it is run again after a backoff of 100 ms to 10 s. A partition does not move
// because its fn fails or hangs. If the fault is local to this node, cancel ctx, and the other
// workers take over. Own does not recover a panic.
//
// On one node, fn never starts for a partition while an earlier call for any of its keys is running.
func (p *Pool) Own(ctx context.Context, opts *OwnOptions, fn func(context.Context, *Partition) error) error {
	o := *cmp.Or(opts, &OwnOptions{})
	err := o.validate()
	if fn == nil {
		err = errors.Join(err, fmt.Errorf("%w: fn is nil", node.ErrInvalid))
	}
	if err == nil {
		err = newWorker(p, o.withDefaults(), fn).run(ctx)
	}
	if cause := context.Cause(ctx); cause != nil && errors.Is(err, cause) {
		return cause
	}
	return fmt.Errorf("own pool %q: %w", p.name, err)
}

// A worker is the state of one call of Own.
type worker struct {
	*Pool
	opts OwnOptions
	fn   func(context.Context, *Partition) error

	member  membership
	lanes   []lane        // by shard
	running chan struct{} // has an element for each running partition; nil without a limit
	loads   loadTable
	// tiersChanged fires only while this worker leads the planner.
	tiersChanged signal

	shuttingDown chan struct{} // closed when Node.Shutdown begins
	finished     chan struct{} // closed when the worker has left the pool

	mu   sync.Mutex            // guards last
	last map[partitionID]*slot // each partition's latest slot, until it has ended
}

func newWorker(p *Pool, opts OwnOptions, fn func(context.Context, *Partition) error) *worker {
	w := &worker{
		Pool: p, opts: opts, fn: fn, lanes: make([]lane, p.shards+1),
		shuttingDown: make(chan struct{}), finished: make(chan struct{}), last: map[partitionID]*slot{},
	}
	for i := range w.lanes {
		w.lanes[i] = newLane()
	}
	if opts.Max > 0 {
		w.running = make(chan struct{}, opts.Max)
	}
	return w
}

func (w *worker) run(ctx context.Context) error {
	defer close(w.finished)
	stopAnswering, err := w.n.Answer(string(w.keys), w.answer)
	if errors.Is(err, node.ErrConflict) {
		return fmt.Errorf("%w: this node is already a worker of the pool", node.ErrConflict)
	} else if err != nil {
		return err
	}
	defer stopAnswering()
	unhook, err := w.n.OnShutdown(w.shutdown)
	if err != nil {
		return err
	}
	defer unhook()
	defer w.n.AddDrainCheck(w.checkDrained)()
	localWorkers.Store(w, nil)
	defer localWorkers.Delete(w)

	ctx, cancel := w.bind(ctx)
	defer cancel(nil)
	// A worker that is leaving stays registered, and may plan, until its partitions are released.
	staying, leave := context.WithCancel(context.WithoutCancel(ctx))
	departing := make(chan struct{})
	var registrar sync.WaitGroup
	registrar.Go(func() { w.register(staying, departing) }) // Stops when leave is called.
	defer registrar.Wait()
	defer leave()

	var slots sync.WaitGroup
	defer slots.Wait()
	defer close(departing)
	return w.followPlan(ctx, &slots)
}

// followPlan keeps a slot running for each partition that the plan assigns to this node, until ctx
// ends or the node shuts down. It returns the reason after it has retired all slots.
func (w *worker) followPlan(ctx context.Context, slots *sync.WaitGroup) error {
	retire := map[partitionID]context.CancelFunc{}
	defer func() {
		for _, cancel := range retire {
			cancel()
		}
	}()
	for self := w.n.ID(); ; {
		changed := w.viewChanged.next()
		table := w.view.Load().table
		for index, slot := range table {
			if id := (partitionID{len(table), index}); slot.Worker == self && retire[id] == nil {
				retire[id] = w.startSlot(ctx, id, slots)
			}
		}
		// A split partition is retired after its halves have started, because it waits for them.
		for id, cancel := range retire {
			if id.size != len(table) || table[id.index].Worker != self {
				cancel()
				delete(retire, id)
			}
		}
		select {
		case <-changed:
		case <-w.shuttingDown:
			return node.ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// shutdown hands all partitions over, as the first step of Node.Shutdown.
func (w *worker) shutdown(ctx context.Context) error {
	close(w.shuttingDown)
	ctx, cancel := context.WithTimeout(ctx, w.n.DrainTimeout()+4*courtesy)
	defer cancel()
	select {
	case <-w.finished:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("pool %q: callbacks are still running", w.name)
	}
}

// restarts reports whether the worker is shutting down and wants its partitions to wait for it.
func (w *worker) restarts() bool {
	select {
	case <-w.shuttingDown:
		return w.opts.RestartWait > 0
	default:
		return false
	}
}

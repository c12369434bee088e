package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
)

// Bounds of the backoff before a failed callback of Own runs again.
const (
	firstBackoff = 100 * time.Millisecond
	lastBackoff  = 10 * time.Second
)

// OwnOptions configures [Node.Own]. A nil *OwnOptions selects the defaults.
type OwnOptions struct {
	// Max limits the number of shards for which this Own call runs fn at the same time on this
	// node. It is between 1 and 512; zero means no limit. Each Own call on a node has its own
	// limit. A shard whose fn is waiting to be retried after an error counts toward the limit. A
	// shard whose fn returned nil does not.
	//
	// Further shards that the node owns wait for a free slot, lowest shard number first. After 2 s,
	// a waiting shard is handed over to a replica whose node has had a free slot in every Own call
	// for 2 s, according to gossip. While there is no such node, the shard keeps its owner, no fn
	// runs for it, and [ShardStatus.Waits] reports it.
	//
	// A shard for which fn is running is never moved into another node's last free slot.
	Max int
}

func (o *OwnOptions) check() error {
	if o.Max < 0 || o.Max > maxShards {
		return fmt.Errorf("own: %w: Max is %d: give 0 to %d", ErrInvalid, o.Max, maxShards)
	}
	return nil
}

// An Ownership is this node's ownership of one shard under one fencing token. It is a small value
// that implements [Hold]. [Node.Own] and [Shard.Owned] create it.
type Ownership struct{ o *ownership }

var _ Hold = Ownership{}

// Shard returns the owned shard, or nil for the zero Ownership.
//
// Writes through the returned handle are not fenced: they succeed even after the ownership is lost.
// To fence them, write through o.Shard().Guarded(o). See [Shard.Guarded].
func (o Ownership) Shard() *Shard {
	if o.o == nil {
		return nil
	}
	return &o.o.l.g.shard
}

// Token returns the ownership's fencing token, or 0 for the zero Ownership. Send the token with
// every write to an external resource that the shard's work touches.
func (o Ownership) Token() Token {
	if o.o == nil {
		return 0
	}
	return o.o.token
}

// Check returns nil while this node owns the shard, and [ErrLost] afterwards. It returns
// [ErrNotHeld] for the zero Ownership.
//
// While a handover waits for the callback, Check still returns nil, so that the callback can finish
// the work it has started. See [Hold].
func (o Ownership) Check() error {
	if o.o == nil {
		return ErrNotHeld
	}
	return o.o.hold.check()
}

// Done returns a channel that is closed when the ownership is lost or a handover begins. See
// [Hold].
func (o Ownership) Done() <-chan struct{} {
	if o.o == nil {
		return (&hold{}).channel()
	}
	return o.o.hold.channel()
}

// Context returns a context that is canceled when parent is canceled or the ownership ends. In the
// second case the cause is [ErrLost] or [ErrHandedOver]. See [Hold].
func (o Ownership) Context(parent context.Context) context.Context {
	if o.o == nil {
		return (&hold{}).context(parent)
	}
	return o.o.hold.context(parent)
}

// Own runs fn for every shard that this node owns, each in its own goroutine, until ctx ends. A key
// belongs to the callback's shard if n.Shard(key).ID() == o.Shard().ID(), where o is the
// [Ownership] passed to fn.
//
// Own blocks until ctx ends or the node stops, and then until all of its callbacks have returned.
// It returns the cause of ctx or [ErrClosed]. It fails at once with [ErrInvalid] if fn is nil or
// opts is out of range.
//
// # Fencing
//
// Writes in fn are not fenced automatically. A write through o.Shard() or any other unguarded
// handle succeeds even after the ownership is lost. Only writes through a view from [Shard.Guarded]
// are fenced:
//
//	_, err := o.Shard().Guarded(o).Put(ctx, key, value, nil)
//
// Such a write fails with [ErrFenced] if the ownership is no longer current. To fence writes to
// other systems, send [Ownership.Token] with them and check it there.
//
// # Cancellation
//
// The context passed to fn is canceled when ctx ends, when the ownership is lost, and at every
// planned handover, which includes every rollout. The callback must then return promptly, because
// the handover waits for it for up to [Config.DrainTimeout]. Check the context between units of
// work.
//
// Some work must not be interrupted halfway, such as a payment and its record. Run it under
// [context.WithoutCancel] with a timeout shorter than DrainTimeout, and write through the guarded
// view.
//
// # Results of fn
//
// If fn returns nil, it is not run again under the same token. A shard may keep its token for
// weeks, so recurring work should loop until the context ends.
//
// If fn returns an error, it is run again after a backoff of 100 ms to 10 s. A shard does not move
// because its fn fails or hangs, so put a timeout on everything that fn calls. If the fault is
// local to this node, such as a database that only this node cannot reach, cancel ctx. Other nodes
// then take over the shards within seconds.
//
// Own does not recover a panic in fn. The next owner will reach the same data and panic too, until
// no process is left, so recover around each unit of work, such as each customer.
//
// # Multiple calls and nodes
//
// Within one Own call, the next fn for a shard starts only after the previous one has returned.
// Several Own calls may run on a node at once. They share the same tokens, so fencing cannot tell
// them apart. To replace an Own call, wait until it has returned.
//
// Make the same Own calls on every node that keeps replicas, and set [Config.NoReplicas] on the
// other nodes. A shard can be owned only by a node that has one of its replicas, and replicas are
// placed regardless of where Own runs. If Own runs on none of a shard's replica nodes, no fn runs
// for that shard. Nodes know only whether a peer runs any Own call, so if nodes make different
// calls, a shard gets only the callbacks of its owner.
func (n *Node) Own(ctx context.Context, opts *OwnOptions, fn func(context.Context, Ownership) error) error {
	if fn == nil {
		return fmt.Errorf("own: %w: fn is nil", ErrInvalid)
	}
	if opts == nil {
		opts = &OwnOptions{}
	}
	if err := opts.check(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c := &ownCall{ctx: ctx, fn: fn, max: opts.Max, running: map[*group]*ownership{}, waiting: map[*group]bool{}, finished: map[*group]Token{}}
	n.owning.register(c)
	if cl := n.cluster.Load(); cl != nil {
		for _, g := range cl.groups[1:] {
			c.kick(g)
		}
	}
	n.gossipRuns()
	select {
	case <-ctx.Done():
	case <-n.life.ctx.Done():
		cancel(n.closedErr())
	}
	n.owning.unregister(c)
	n.gossipRuns()
	c.close()
	n.owning.forget(c)
	return context.Cause(ctx)
}

// gossipRuns announces whether an Own call runs on this node and how many more shards it has room
// for. It does nothing if neither has changed.
func (n *Node) gossipRuns() {
	if n.life.ctx.Err() != nil {
		return
	}
	runs, room := n.owning.room()
	if r := n.net.gossip.Self(); r.Runs == runs && r.Room == room {
		return
	}
	err := n.net.gossip.Update(func(r *membership.Record) { r.Runs, r.Room = runs, room })
	// If gossip is closed, this node is leaving and has already announced that.
	if err != nil && !errors.Is(err, membership.ErrClosed) {
		n.logAside(func() { n.log.Warn("cannot gossip whether Own runs", "err", err) })
	}
}

// ownCall is one running call of Own.
type ownCall struct {
	ctx context.Context
	fn  func(context.Context, Ownership) error
	max int // most shards at a time; 0 means no limit

	mu       sync.Mutex // guards the fields below
	closed   bool
	running  map[*group]*ownership // the ownership that fn runs under, or just ran under
	waiting  map[*group]bool       // shards that were owned when no slot was free
	finished map[*group]Token      // the last token under which fn has finished
	wg       sync.WaitGroup
}

// kick starts fn for the shard if this node owns it and fn is not running for it yet.
func (c *ownCall) kick(g *group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startLocked(g)
}

// startLocked starts fn for the shard if it should run. If no slot is free, the shard waits for
// one.
func (c *ownCall) startLocked(g *group) {
	delete(c.waiting, g)
	o := g.owned()
	if c.closed || c.running[g] != nil || o == nil || o.token <= c.finished[g] {
		return
	}
	if c.max > 0 && len(c.running) >= c.max {
		c.waiting[g] = true
		return
	}
	c.running[g] = o
	// Stops when the shard is no longer owned or fn has finished; Own waits for it.
	c.wg.Go(func() { c.work(g) })
}

// refillLocked gives free slots to waiting shards, lowest shard number first.
func (c *ownCall) refillLocked() {
	waiting := slices.SortedFunc(maps.Keys(c.waiting), func(a, b *group) int { return cmp.Compare(a.id, b.id) })
	for _, g := range waiting {
		if len(c.running) >= c.max {
			return
		}
		c.startLocked(g)
	}
}

// waits reports whether this node owns the shard but cannot run fn for it. Either no slot is free,
// or a callback has outlived its ownership by more than DrainTimeout. Before that timeout the shard
// is better off on this node, where the next callback waits for the old one. On another node both
// would run at once.
func (c *ownCall) waits(g *group) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return g.owned() != nil && (c.waiting[g] || c.outlivesLocked(g) > g.n.c.DrainTimeout)
}

// lingers reports whether a callback has outlived its ownership but is still within DrainTimeout.
func (c *ownCall) lingers(g *group) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.outlivesLocked(g)
	return d > 0 && d <= g.n.c.DrainTimeout
}

// runs reports whether a callback for the shard is still running, under any ownership.
func (c *ownCall) runs(g *group) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[g] != nil
}

// under reports whether fn runs under o, or just ran under it.
func (c *ownCall) under(o *ownership) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[o.l.g] == o
}

// outlivesLocked returns how long fn has kept running after the end of its ownership, or 0 if it
// has not.
func (c *ownCall) outlivesLocked(g *group) time.Duration {
	if o := c.running[g]; o != nil {
		return o.over()
	}
	return 0
}

// room returns the number of free slots and whether there is a limit.
func (c *ownCall) room() (int, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(c.max-len(c.running), 0), c.max > 0
}

func (c *ownCall) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.wg.Wait()
}

// work runs fn under each successive ownership of the shard.
func (c *ownCall) work(g *group) {
	for {
		o := c.next(g)
		if o == nil {
			return
		}
		c.finish(g, o)
	}
}

// finish runs fn until it is done with o. If fn exits its goroutine, as with runtime.Goexit, it
// also counts as done, and a new goroutine takes over.
func (c *ownCall) finish(g *group, o *ownership) {
	returned := false
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.finished[g] = o.token
		if !returned {
			delete(c.running, g)
			c.startLocked(g)
			c.refillLocked()
		}
	}()
	c.runUnder(o)
	returned = true
}

// next returns the next ownership to run fn under. If there is none, it marks the shard as idle and
// returns nil.
func (c *ownCall) next(g *group) *ownership {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := g.owned(); o != nil && o.token > c.finished[g] && !c.closed && c.ctx.Err() == nil {
		c.running[g] = o
		return o
	}
	delete(c.running, g)
	c.refillLocked()
	return nil
}

// runUnder runs fn under o, retrying after errors, until fn returns nil or o ends.
func (c *ownCall) runUnder(o *ownership) {
	var pause backoff
	for {
		// A node that is shutting down would only have to wait for a new callback.
		if o.l.recess.leaves() || !o.calls.enter() {
			return
		}
		began := time.Now()
		if again := c.runOnce(o); !again || !sleepUnder(c.ctx, o, pause.after(began)) {
			return
		}
	}
}

// backoff is the delay before Own or Lead retries failed work. The zero value is ready to use.
type backoff time.Duration

// after returns the next delay, which is twice the previous one. The delay is reset if the failed
// work, started at began, ran for longer than the maximum delay.
func (b *backoff) after(began time.Time) time.Duration {
	if time.Since(began) > lastBackoff {
		*b = 0
	}
	*b = backoff(min(max(2*time.Duration(*b), firstBackoff), lastBackoff))
	return time.Duration(*b)
}

// runOnce runs fn once under o. The caller must have registered the callback with o. It reports
// whether fn failed while both the Own call and the ownership are still active.
func (c *ownCall) runOnce(o *ownership) (again bool) {
	defer o.calls.leave()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	ctx = o.hold.context(ctx)
	err := c.fn(ctx, Ownership{o: o})
	if err == nil || ctx.Err() != nil {
		return false
	}
	n := o.l.g.n
	n.logAside(func() { n.log.Warn("callback of Own failed", "shard", o.l.g.id, "token", uint64(o.token), "err", err) })
	return true
}

// sleepUnder sleeps for d. It returns false if ctx or o's hold ends first.
func sleepUnder(ctx context.Context, o *ownership, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-o.hold.channel():
	case <-ctx.Done():
	}
	return false
}

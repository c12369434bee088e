package entity

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	// These limit the deliveries in progress, so that a receiver or a shard that does not answer delays
	// no other. The shards share maxSendingPerKind.
	maxSendingPerReceiver = 32
	minSendingPerShard    = 4 * maxSendingPerReceiver
	maxSendingPerKind     = 8192
	// Up to maxSlow deliveries stop counting for their shards after slowAfter.
	maxSlow, slowAfter = 8192, time.Second
)

// A dispatcher runs the deliveries of all outboxes of a server.
type dispatcher struct {
	*kind
	ctx   context.Context
	stop  context.CancelFunc
	tasks syncx.Tasks

	limits    backlogLimits
	weight    atomic.Int64 // of the queued messages
	backlog   atomic.Int64 // counts the messages that are known to be stored
	remover   *remover
	receivers throttle[receiver]
	shards    throttle[kindShard]
	slow      base.Quota

	mu      sync.Mutex // guards targets
	targets map[string]*remoteKind
}

// A receiver names the line for either the first attempts or the retries to one entity.
type receiver struct {
	address
	retry bool
}

type kindShard struct {
	kind  string
	shard int
	retry bool // retries have a line of their own
}

// A remoteKind is the way to a kind that this node need not have opened.
type remoteKind struct {
	done   chan struct{} // closed once the fields below are set
	target target
	err    error
}

func newDispatcher(ctx context.Context, s *server) *dispatcher {
	c := &dispatcher{kind: s.kind, targets: map[string]*remoteKind{}, limits: backlogLimits{maxPairBacklog, maxBacklog}}
	c.remover = newRemover(c)
	c.ctx, c.stop = context.WithCancel(context.WithoutCancel(ctx))
	c.receivers.limit = maxSendingPerReceiver
	c.shards.limit = max(minSendingPerShard, maxSendingPerKind/max(1, len(slices.Collect(s.n.Shards()))))
	return c
}

// close is called after the ownerships have ended.
func (c *dispatcher) close() {
	c.remover.flush()
	c.stop()
	c.tasks.Close()
}

// dispatch starts a pair's next attempt once the limits allow it. It does not block.
func (c *dispatcher) dispatch(p *pair) {
	shard := kindShard{p.to.kind, c.n.Shard(p.to.key).ID(), p.pause > 0}
	to := receiver{p.to, p.failing}
	c.receivers.enter(to, func() {
		c.shards.enter(shard, func() {
			c.tasks.Go(func() { // Stops at the attempt's timeout, or with its ownership.
				defer c.receivers.leave(to)
				defer c.occupy(shard)()
				p.attempt()
			})
		})
	})
}

// occupy keeps a delivery's place in its shard's line until leave is called, or the delivery proves slow.
func (c *dispatcher) occupy(shard kindShard) (leave func()) {
	moved := make(chan bool, 1)
	timer := time.AfterFunc(slowAfter, func() {
		ok := c.slow.Take(1, maxSlow)
		moved <- ok
		if ok {
			c.shards.leave(shard)
		}
	})
	return func() {
		if !timer.Stop() && <-moved {
			c.slow.Return(1)
		} else {
			c.shards.leave(shard)
		}
	}
}

func (c *dispatcher) targetOf(ctx context.Context, kind string) (target, error) {
	if kind == c.name {
		return c.target, nil
	}
	if opened := c.shared.targetOf(kind); opened != nil {
		return opened, nil
	}
	c.mu.Lock()
	r := c.targets[kind]
	if r == nil {
		r = &remoteKind{done: make(chan struct{})}
		c.targets[kind] = r
		c.tasks.Go(func() { c.resolve(kind, r) }) // Stops with the dispatcher.
	}
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.target, r.err
	case <-ctx.Done():
		return nil, fmt.Errorf("find the placement of kind %q: %w", kind, ctx.Err())
	}
}

// targetOf returns nil unless the node has opened the kind, and has not closed its pool.
func (s *nodeState) targetOf(name string) target {
	found, _ := s.opened.Load(name)
	if k, ok := found.(*kind); ok && k.calls().Route().Life().Err() == nil {
		return k.target
	}
	return nil
}

// resolve completes r. If it opens a pool, it keeps the pool open until the dispatcher is closed.
func (c *dispatcher) resolve(kind string, r *remoteKind) {
	var opened *pool.Pool
	switch p, err := readPlacement(c.ctx, c.n, kind); {
	case err != nil || p.Pool == "":
		r.target, r.err = c.n, err
	case p.Pool == c.placement.Pool:
		r.target = c.target
	default:
		bridge.CoverPool(c.n, p.Pool)
		opened, r.err = pool.Open(c.ctx, c.n, p.Pool, 0)
		r.target = opened
	}
	close(r.done)
	if r.err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.targets, kind)
	} else if opened != nil {
		<-c.ctx.Done()
		opened.Close()
	}
}

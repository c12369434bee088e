package entity

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/pool"
)

// A server is one running call of Serve.
type server struct {
	*kind
	cache        *cache
	alarmPermits chan struct{} // has an element for each running alarm
	ownerships   sync.Map      // from a node.Hold to its *ownership
	dispatcher   *dispatcher
	problems     *problems
	pauses       sync.Map // from a shard's ID to its *pause
	pins         pins
	incoming     budget
	handlers     *syncx.Gate // counts the jobs, also those that a handover has evicted
	beforeStop   syncx.Hooks
	tasks        syncx.Tasks
}

// An ownership is the time for which a server has one shard or partition.
type ownership struct {
	*server
	hold     node.Hold
	shard    *node.Shard // guarded by hold
	contains func(key string) bool
	id       uint64
	began    time.Time
	schedule *schedule
	outbox   *outbox
	hasKept  atomic.Bool // some results may wait for their causes to complete
	lifetime
}

// A lifetime has the signals for the stages of an ownership's handover, and the work that the
// handover waits for.
type lifetime struct {
	steady     context.Context    // ends when a handover is announced
	stopAlarms context.CancelFunc // ends steady
	preparing  atomic.Bool
	prepared   syncx.Signal
	draining   <-chan struct{} // closed when no more handlers may start
	life       context.Context // has the hold, and ends when the jobs have finished or were given up
	jobs       jobs
	writers    *syncx.Gate
}

func newServer(k *kind) *server {
	return &server{
		kind: k, cache: newCache(k.opts.MaxMemory), alarmPermits: make(chan struct{}, k.opts.MaxAlarms),
		problems: newProblems(k), handlers: syncx.NewGate(),
	}
}

func (s *server) serve(ctx context.Context) error {
	ctx = base.InBackground(ctx)
	s.dispatcher = newDispatcher(ctx, s)
	defer s.dispatcher.close()
	unregister, err := s.register()
	if err != nil {
		if !errors.Is(err, node.ErrClosed) { // Serve often runs in a go statement, which drops the error.
			s.log.Error("cannot serve entities", "err", err)
		}
		return fmt.Errorf("serve entities %q: %w", s.name, err)
	}
	defer unregister()
	ctx, cancel := s.outlast(ctx)
	defer cancel()
	s.tasks.Go(func() { s.cache.evictIdle(ctx, s.opts.IdleTimeout) }) // Stops with ctx.
	if s.opts.Pool != nil {
		return s.opts.Pool.Serve(ctx, func(ctx context.Context, p *pool.Partition) error {
			s.runOwnership(ctx, p, p.Shard(), p.Index()%s.placement.Buckets, p.Contains)
			return nil
		})
	}
	return s.n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
		s.runOwnership(ctx, o, o.Shard(), 0, func(string) bool { return true })
		return nil
	})
}

// outlast returns a context that ends later than parent. When parent ends, the running jobs first
// get time to finish, as they do before a handover.
func (s *server) outlast(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	s.tasks.Go(func() { // Stops with ctx.
		if syncx.SleepOrWake(ctx, parent.Done(), syncx.Never) {
			s.beforeStop.Run(ctx)
			cancel(context.Cause(parent))
		}
	})
	return ctx, func() { cancel(nil) }
}

// register makes s the only server of its kind on the node. unregister waits for its handlers.
func (s *server) register() (unregister func(), err error) {
	removeStats, err := s.n.Answer(topic(s.name), s.answerQuestion)
	if err != nil {
		return nil, fmt.Errorf("%w: this node already serves the kind", node.ErrConflict)
	}
	removeHandler, err := s.method.Handle(s.target, s.handle)
	if err != nil {
		removeStats()
		return nil, err
	}
	removeProblems := s.problems.publish()
	return func() {
		removeHandler()
		<-s.handlers.Close()
		s.tasks.Close()
		removeProblems()
		removeStats()
	}, nil
}

// runOwnership serves the keys of a hold until ctx ends, and then lets the running work finish.
func (s *server) runOwnership(ctx context.Context, h node.Hold, shard *node.Shard, bucket int, contains func(string) bool) {
	admission, beforeHandover := s.calls().Route().Callback(h)
	life, end := context.WithCancel(admission.Attach(context.WithoutCancel(ctx)))
	defer end()
	life = base.WithRecheck(life, h.Check, func(error) { end() })
	t := &ownership{server: s, hold: h, shard: shard.Guarded(h), contains: contains, id: rand.Uint64(), began: time.Now()}
	t.draining, t.life, t.writers = ctx.Done(), life, syncx.NewGate()
	t.jobs.running, t.jobs.evicted = map[*job]struct{}{}, map[string]bool{}
	t.steady, t.stopAlarms = context.WithCancel(ctx)
	t.schedule, t.outbox = newSchedule(t, bucket), newOutbox(t)
	defer t.outbox.close()
	defer s.problems.endOwnership(t)
	defer s.beforeStop.Add(func(context.Context) { t.prepareHandover(life) })()
	defer beforeHandover.Add(t.prepareHandover)()

	s.ownerships.Store(h, t)
	s.tasks.Go(t.maintain) // Stops with the ownership.
	t.schedule.run(t.steady)
	<-ctx.Done()
	s.ownerships.Delete(h)
	t.drain(admission.Lost())
}

// maintain reads the outbox and the kept results, at first and whenever an import may have added some.
func (t *ownership) maintain() {
	for t.life.Err() == nil {
		if t.outbox.load() != nil {
			syncx.Sleep(t.life, retryInterval)
			continue
		}
		t.hasKept.Store(true)
		for range rescanInterval / releaseInterval {
			if syncx.Sleep(t.life, releaseInterval) && t.hasKept.Swap(false) && t.releaseResults() != nil {
				t.hasKept.Store(true)
			}
		}
	}
}

// ownershipOf returns the ownership under which a call's handler runs, or nil.
func (s *server) ownershipOf(ctx context.Context) *ownership {
	var found any
	if s.opts.Pool != nil {
		found, _ = s.ownerships.Load(pool.FromContext(ctx))
	} else {
		found, _ = s.ownerships.Load(node.OwnershipOf(ctx))
	}
	t, _ := found.(*ownership)
	return t
}

// clock returns the milliseconds since the ownership began. The expiry of results uses this clock.
func (t *ownership) clock() int64 { return time.Since(t.began).Milliseconds() }

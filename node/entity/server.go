package entity

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/syncx"
	"github.com/oarlock/oarlock/node/pool"
)

// A server is one running call of Serve.
type server struct {
	*kind
	cache      *cache
	alarmSlots chan struct{}
	tenures    sync.Map // from a node.Hold to its *tenure
	background sync.WaitGroup
}

// A tenure is the time for which a server has one shard or partition.
type tenure struct {
	*server
	hold     node.Hold
	shard    *node.Shard // guarded by hold
	contains func(key string) bool
	id       uint64
	began    time.Time
	schedule *schedule

	draining <-chan struct{} // closed when no more handlers may start
	life     context.Context // ends when the running work has finished or was given up
	running  *syncx.Gate     // calls and alarms
	writers  sync.WaitGroup
}

func newServer(k *kind) *server {
	return &server{kind: k, cache: newCache(k.opts.MaxMemory), alarmSlots: make(chan struct{}, k.opts.MaxAlarms)}
}

func (s *server) serve(ctx context.Context) error {
	unregister, err := s.register()
	if err != nil {
		if !errors.Is(err, node.ErrClosed) { // Serve often runs in a go statement, which drops the error.
			s.log.Error("cannot serve entities", "err", err)
		}
		return fmt.Errorf("serve entities %q: %w", s.name, err)
	}
	defer unregister()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.background.Go(func() { s.cache.evictIdle(ctx, s.opts.IdleTimeout) }) // Stops with ctx.
	if s.opts.Pool != nil {
		return s.opts.Pool.Serve(ctx, func(ctx context.Context, p *pool.Partition) error {
			s.runTenure(ctx, p, p.Shard(), p.Index()%s.placement.Buckets, p.Contains)
			return nil
		})
	}
	return s.n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
		s.runTenure(ctx, o, o.Shard(), 0, func(string) bool { return true })
		return nil
	})
}

// register makes s the only server of its kind on the node. unregister waits for its handlers.
func (s *server) register() (unregister func(), err error) {
	removeStats, err := s.n.Answer(topic(s.name), s.answerStats)
	if err != nil {
		return nil, fmt.Errorf("%w: this node already serves the kind", node.ErrConflict)
	}
	removeHandler, err := s.method.Handle(s.target, s.handle)
	if err != nil {
		removeStats()
		return nil, err
	}
	return func() {
		removeHandler()
		s.background.Wait()
		removeStats()
	}, nil
}

// runTenure serves the keys of a hold until ctx ends, and then lets the running work finish.
func (s *server) runTenure(ctx context.Context, h node.Hold, shard *node.Shard, bucket int, contains func(string) bool) {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	alarms, interruptAlarms := context.WithCancel(life)
	defer interruptAlarms()
	t := &tenure{
		server: s, hold: h, shard: shard.Guarded(h), contains: contains, id: rand.Uint64(), began: time.Now(),
		draining: ctx.Done(), life: life, running: syncx.NewGate(),
	}
	t.schedule = newSchedule(alarms, t, bucket)
	s.tenures.Store(h, t)
	t.schedule.run(ctx)
	s.tenures.Delete(h)

	idle := make(chan struct{})
	s.background.Go(func() { // Stops when the handlers have returned.
		<-t.running.Close()
		t.writers.Wait()
		close(idle)
	})
	t.awaitIdle(idle, s.n.DrainTimeout()/2)
	interruptAlarms()
	t.awaitIdle(idle, s.n.DrainTimeout()/2)
}

// awaitIdle waits for idle for up to d, unless the hold is lost. It polls, because a hold has no
// channel that tells a loss from the handover that has already begun.
func (t *tenure) awaitIdle(idle <-chan struct{}, d time.Duration) {
	for deadline := time.Now().Add(d); t.hold.Check() == nil && time.Now().Before(deadline); {
		select {
		case <-idle:
			return
		case <-time.After(min(50*time.Millisecond, time.Until(deadline))):
		}
	}
}

// tenureOf returns the tenure under which a call's handler runs, or nil.
func (s *server) tenureOf(ctx context.Context) *tenure {
	var found any
	if s.opts.Pool != nil {
		found, _ = s.tenures.Load(pool.FromContext(ctx))
	} else {
		found, _ = s.tenures.Load(node.OwnershipOf(ctx))
	}
	t, _ := found.(*tenure)
	return t
}

// clock returns the time by which results expire.
func (t *tenure) clock() int64 { return time.Since(t.began).Milliseconds() }

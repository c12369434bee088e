package task

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/pool"
)

// Run calls fn for each key that this node holds, each in its own goroutine. Call Run on every node
// that runs any work on shards, or on every worker of the pool.
//
// Run blocks until ctx ends or the node stops, and then until all tasks have returned. It returns the
// cause of ctx or node.ErrClosed. It fails at once with node.ErrInvalid if fn is nil, and with
// node.ErrConflict if the set already runs on this node. In a pool, Run returns node.ErrClosed as soon
// as node.Node.HandOver has moved its tasks, while the node still serves requests.
//
// # Cancellation
//
// The context of fn ends at once if the node loses the key. All other stops are planned: the key
// moves, is deleted or gets another value, or ctx ends. The task's running requests then get half of
// Config.DrainTimeout to finish, and the context ends after them. fn must return promptly, because
// the key's next run waits for it, and so does the handover of its shard or partition.
//
// # Results of fn
//
// After an error or a panic, fn runs again with a backoff of 100 ms to 10 s. A stored value that is
// not a T counts as an error. If fn returns nil, it does not run again until the key moves or gets
// another value. Its context and its handler stay in use until then.
func (s *Set[T]) Run(ctx context.Context, fn func(context.Context, *Task[T]) error) error {
	l := s.local
	if fn == nil {
		return fmt.Errorf("run task set %q: %w: fn is nil", l.name, node.ErrInvalid)
	}
	if l.running.Swap(true) {
		return fmt.Errorf("run task set %q: %w: the set already runs on this node", l.name, node.ErrConflict)
	}
	defer l.running.Store(false)
	return l.run(ctx, s.opts.Pool, func(r *run, key string, data []byte) error {
		value, err := decode[T](data)
		if err != nil {
			return err
		}
		return fn(r.ctx, &Task[T]{Key: key, Value: value, run: r})
	})
}

// A workFunc decodes a value and calls the user's function.
type workFunc func(r *run, key string, value []byte) error

// run works under each successive placement. preferred is Options.Pool.
func (s *localSet) run(ctx context.Context, preferred *pool.Pool, work workFunc) error {
	var proposing sync.WaitGroup
	defer proposing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	proposing.Go(func() { s.propose(ctx, definitionOf(preferred)) }) // Stops when run returns.
	for {
		current, err := s.awaitPlacement(ctx)
		if err != nil {
			return err
		}
		p := current.pool
		if definitionOf(p) == definitionOf(preferred) {
			p = preferred
		}
		r := &runner{localSet: s, work: work, pool: p, route: routeOf(s.n, p), mirrors: map[int]*mirror{}}
		s.runner.Store(r)
		err = r.runUnder(ctx, current)
		if current.life.Err() == nil {
			return err
		}
	}
}

// A runner runs this node's tasks under one placement.
type runner struct {
	*localSet
	work     workFunc
	pool     *pool.Pool // nil for the owners of shards
	route    call.Route
	watchers sync.WaitGroup

	mu      sync.Mutex      // guards mirrors, and the users of each mirror
	mirrors map[int]*mirror // by shard
}

// runUnder returns when ctx or the placement has ended, and all tasks have returned.
func (r *runner) runUnder(ctx context.Context, p *placement) error {
	defer r.watchers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(p.life, func() { cancel(node.ErrHandedOver) })() // Runs at most once.
	if r.pool == nil {
		return r.n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
			return r.hold(ctx, o, keyGroup{index: o.Shard().ID() - 1, of: r.shards})
		})
	}
	return r.pool.Serve(ctx, func(ctx context.Context, part *pool.Partition) error {
		return r.hold(ctx, part, keyGroup{index: part.Index(), of: part.Of()})
	})
}

// A keyGroup is the keys of a shard or a partition: those whose hash modulo of is index.
type keyGroup struct{ index, of int }

func (g keyGroup) contains(key string) bool { return groupOf(key, g.of) == g.index }

func groupOf(key string, groups int) int { return int(xxhash.Sum64String(key) % uint64(groups)) }

// hold runs the tasks of an ownership or a partition until ctx ends.
func (r *runner) hold(ctx context.Context, h node.Hold, keys keyGroup) error {
	for {
		m := r.acquireMirror(keys.index%r.shards + 1)
		err := m.runTasks(ctx, h, keys)
		r.releaseMirror(m)
		if !syncx.Sleep(ctx, retryInterval) {
			return nil
		}
		// The node reports an outage itself, and the backoff of Own would delay the recovery.
		outage := errors.Is(err, node.ErrLost) || errors.Is(err, node.ErrNoQuorum) || errors.Is(err, node.ErrUnknown)
		if !outage {
			return fmt.Errorf("task set %q: %w", r.name, err)
		}
	}
}

// acquireMirror returns the shard's mirror, and starts one if none works.
func (r *runner) acquireMirror(shard int) *mirror {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.mirrors[shard]
	if m == nil || m.life.Err() != nil {
		m = newMirror(r, r.n.ShardAt(shard))
		r.mirrors[shard] = m
		r.watchers.Go(m.follow) // Stops after the mirror's last user.
	}
	m.users++
	return m
}

func (r *runner) releaseMirror(m *mirror) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.users--
	if m.users > 0 {
		return
	}
	m.close()
	if r.mirrors[m.shard.ID()] == m {
		delete(r.mirrors, m.shard.ID())
	}
}

// holderOf returns the holder that runs a key on this node, or nil.
func (s *localSet) holderOf(key string) *holder {
	r := s.runner.Load()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	m := r.mirrors[s.n.Shard(key).ID()]
	r.mu.Unlock()
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bucketOfLocked(key).holderOf(key)
}

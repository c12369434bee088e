package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/pool"
)

// A definition is the stored record of a set. It says where the tasks should run. All nodes follow
// it, whatever their own Options, so that they agree on routes. Safety does not depend on it; see
// enterGate.
type definition struct {
	Pool string `json:"pool,omitempty"` // empty for the owners of shards
}

func definitionOf(p *pool.Pool) definition {
	if p == nil {
		return definition{}
	}
	return definition{Pool: p.Name()}
}

// putUnless stores the definition of a set unless the condition holds.
func (d definition) putUnless(ctx context.Context, n *node.Node, c node.Cond) error {
	_, err := n.Shard(keyspace.TaskSets).Txn(ctx, node.Txn{
		If:   []node.Cond{c},
		Else: []node.Op{node.PutOp(c.Key, d.encode(), nil)},
	})
	return err
}

func (d definition) encode() []byte {
	value, _ := json.Marshal(d) // A string always encodes.
	return value
}

// define creates a set that does not exist. It waits for a quorum until ctx ends.
func define(ctx context.Context, n *node.Node, name string, d definition) error {
	for {
		err := d.putUnless(ctx, n, node.KeyExists(keyspace.TaskSets+name))
		transient := errors.Is(err, node.ErrNoQuorum) || errors.Is(err, node.ErrUnknown)
		if !transient || errors.Is(err, node.ErrClosed) || ctx.Err() != nil {
			return err
		}
		syncx.Sleep(ctx, retryInterval) // If ctx ends, the next write reports its cause.
	}
}

// propose stores d whenever this node leads the set's election, until ctx ends or the node stops.
// Candidates lead in the order of their arrival. A rollout thus changes the definition once, and a
// new release that keeps crashing never does.
func (s *localSet) propose(ctx context.Context, d definition) {
	key := keyspace.TaskSets + s.name
	store := func(ctx context.Context, _ *node.Leadership) error {
		if err := d.putUnless(ctx, s.n, node.ValueIs(key, d.encode())); err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
	err := s.n.Shard(keyspace.TaskSets).Lead(ctx, key, store)
	s.log.Debug("left the election of a task set", "err", err)
}

// A placement is a definition that this node can route by.
type placement struct {
	pool  *pool.Pool // nil for the owners of shards
	route call.Route

	life context.Context // ends when the placement is replaced
	end  context.CancelFunc
}

func routeOf(n *node.Node, p *pool.Pool) call.Route {
	if p == nil {
		return (*call.Target)(n.CallTarget()).Route()
	}
	return (*call.Target)(p.CallTarget()).Route()
}

// followPlacement keeps s.placement equal to the stored definition, until the node stops.
func (s *localSet) followPlacement() {
	for {
		err := s.watchDefinition()
		if !syncx.Sleep(s.rt.Ctx, retryInterval) {
			return
		}
		if !errors.Is(err, node.ErrClosed) {
			s.log.Warn("cannot follow the placement of a task set", "err", err)
		}
	}
}

// watchDefinition returns after an error, which includes that the pool in use was closed.
func (s *localSet) watchDefinition() error {
	ctx, cancel := context.WithCancelCause(s.rt.Ctx)
	defer cancel(nil)
	key := keyspace.TaskSets + s.name
	for e, err := range s.n.Shard(keyspace.TaskSets).Watch(ctx, key, &node.WatchOptions{Initial: true, Relist: true}) {
		if err != nil {
			return err
		}
		if e.Type != node.EventPut || e.Record.Key != key {
			continue
		}
		p, err := s.poolOf(ctx, e.Record.Value)
		if err != nil {
			return err
		}
		s.place(p)
		stop := context.AfterFunc(routeOf(s.n, p).Life(), func() { cancel(node.ErrClosed) }) // Runs at most once.
		defer stop()
	}
	return context.Cause(ctx)
}

// poolOf returns the pool that a stored definition names, or nil. It prefers a handle that the program
// has opened, because a node can be a worker of a pool through only one handle.
func (s *localSet) poolOf(ctx context.Context, stored []byte) (p *pool.Pool, err error) {
	var d definition
	if json.Unmarshal(stored, &d) != nil {
		return nil, fmt.Errorf("%w: the set's definition is %.100q", node.ErrBadValue, stored)
	}
	if d.Pool == "" {
		return nil, nil
	}
	p = bridge.NamedOf[pool.Pool](s.n).Get(d.Pool)
	if p == nil {
		p, err = pool.Open(bridge.Implicit(ctx), s.n, d.Pool, 0) // The pool closes with the node.
	}
	if err != nil {
		return nil, err
	}
	return p, checkPool(s.n, p)
}

func (s *localSet) place(p *pool.Pool) {
	last := s.placement.Load()
	if last != nil && last.pool == p {
		return
	}
	next := &placement{pool: p, route: routeOf(s.n, p)}
	next.life, next.end = context.WithCancel(s.rt.Ctx)
	s.placement.Store(next)
	s.replaced.Notify()
	if last != nil {
		s.log.Info("a task set changes its placement", "pool", definitionOf(p).Pool)
		last.end()
	}
}

// awaitPlacement waits until the placement is known.
func (s *localSet) awaitPlacement(ctx context.Context) (*placement, error) {
	ctx, end := s.rt.Bind(ctx)
	defer end()
	for ctx.Err() == nil {
		replaced := s.replaced.Next()
		if p := s.placement.Load(); p != nil && p.life.Err() == nil {
			return p, nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

package task

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// minListTimeout is the least time that the function of Sync gets. Without a limit, a query on a dead
// connection would keep the set outdated for good.
const minListTimeout = time.Minute

// Sync keeps the set equal to the result of list, for keys that are kept elsewhere, such as in a
// database. Call Sync on every node. One node at a time calls list, passes the result to [Set.Replace],
// and repeats that after each interval. An empty result deletes all tasks, and each round undoes
// [Set.Put] and [Set.Delete]. Pauses remain. Unlike Replace, Sync logs and skips an entry that Put would
// refuse, so one bad row holds up no other key. An existing task with that key keeps its value.
//
// If list fails, the set stays as it is. Sync logs each failed round, and lets the next node try. The
// context of list ends after a minute or the interval, whichever is longer. A node that freezes in the
// middle of a round can still write an outdated result, which the next round corrects.
//
// Sync blocks until ctx ends or the node stops, and returns the cause of ctx or node.ErrClosed. It fails
// at once with node.ErrInvalid if list is nil or interval is not positive.
func (s *Set[T]) Sync(ctx context.Context, interval time.Duration, list func(context.Context) (map[string]T, error)) error {
	l := s.local
	if list == nil || interval <= 0 {
		return fmt.Errorf("sync task set %q: %w: give a function and a positive interval", l.name, node.ErrInvalid)
	}
	ctx = base.InBackground(ctx)
	return l.n.Shard(l.name).Lead(ctx, keyspace.TaskSync(l.name), func(ctx context.Context, leader *node.Leadership) error {
		for {
			err := s.syncOnce(ctx, leader, max(interval, minListTimeout), list)
			if err != nil && ctx.Err() == nil {
				l.log.Warn("cannot sync a task set", "err", err)
				return err
			}
			if !syncx.Sleep(ctx, interval) {
				return context.Cause(ctx)
			}
		}
	})
}

func (s *Set[T]) syncOnce(ctx context.Context, leader node.Hold, timeout time.Duration, list func(context.Context) (map[string]T, error)) error {
	listing, cancel := context.WithTimeout(base.InForeground(ctx), timeout)
	defer cancel()
	tasks, err := list(listing)
	if err != nil {
		return fmt.Errorf("list the tasks: %w", err)
	}
	// After a freeze, ctx ends a moment late. A leadership cannot guard writes to other shards.
	if err := leader.Check(); err != nil {
		return err
	}
	return s.replaceValid(ctx, tasks)
}

// replaceValid is like Replace, but leaves the keys of invalid entries as they are.
func (s *Set[T]) replaceValid(ctx context.Context, tasks map[string]T) error {
	l := s.local
	var refusals []error
	err := s.replace(ctx, tasks, func(key string, value T) ([]byte, error) {
		data, err := encode(key, value)
		if err == nil {
			return data, nil
		}
		refusals = append(refusals, l.keyError("sync", key, err))
		if taskstore.CheckKey(key) == nil {
			stored, _, err := l.store.Get(ctx, key)
			return stored.Value, err
		}
		return nil, nil
	})
	if len(refusals) > 0 {
		l.log.Warn("skipping invalid entries of a task set", "count", len(refusals), "err", refusals[0])
	}
	return err
}

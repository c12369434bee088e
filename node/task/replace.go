package task

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// Replace makes the set equal to tasks, for a list that is kept elsewhere, such as in a database. It
// writes only the differences, so unchanged tasks keep running. An empty map deletes all tasks.
// Replace ends no pause.
//
// If [Set.Put] would refuse any key or value, Replace changes nothing. Otherwise it is not atomic:
// after an error, some keys may have changed, and the call can be repeated. Concurrent calls with
// different lists can leave a mixture until the next call, so call Replace on one node at a time, as
// [Set.Sync] does.
func (s *Set[T]) Replace(ctx context.Context, tasks map[string]T) error {
	_, err := s.replace(ctx, tasks, encode[T])
	return err
}

// replace leaves out each key for which dataOf returns nil. It returns its changes even after an error.
func (s *Set[T]) replace(ctx context.Context, tasks map[string]T, dataOf func(key string, value T) ([]byte, error)) (total taskstore.Changes, _ error) {
	l := s.local
	if err := l.awaitOpen(ctx); err != nil {
		return total, fmt.Errorf("replace task set %q: %w", l.name, err)
	}
	byShard := make([]map[string][]byte, l.shards)
	for i := range byShard {
		byShard[i] = map[string][]byte{}
	}
	for key, value := range tasks {
		data, err := dataOf(key, value)
		if err != nil {
			return total, l.keyError("replace", key, err)
		}
		if data != nil {
			byShard[l.n.Shard(key).ID()-1][key] = data
		}
	}
	changes, errs := make([]taskstore.Changes, l.shards), make([]error, l.shards)
	syncx.Each(byShard, func(i int, wanted map[string][]byte) {
		changes[i], errs[i] = l.store.Replace(ctx, l.n.ShardAt(i+1), wanted)
	})
	for _, c := range changes {
		total.Add(c)
	}
	if err := errors.Join(errs...); err != nil {
		return total, fmt.Errorf("replace task set %q: %w", l.name, err)
	}
	return total, nil
}

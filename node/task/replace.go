package task

import (
	"context"
	"errors"
	"fmt"
	"sync"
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
	return s.replace(ctx, tasks, encode[T])
}

// replace leaves out each key for which dataOf returns nil.
func (s *Set[T]) replace(ctx context.Context, tasks map[string]T, dataOf func(key string, value T) ([]byte, error)) error {
	l := s.local
	if err := l.awaitOpen(ctx); err != nil {
		return fmt.Errorf("replace task set %q: %w", l.name, err)
	}
	byShard := make([]map[string][]byte, l.shards)
	for i := range byShard {
		byShard[i] = map[string][]byte{}
	}
	for key, value := range tasks {
		data, err := dataOf(key, value)
		if err != nil {
			return l.keyError("replace", key, err)
		}
		if data != nil {
			byShard[l.n.Shard(key).ID()-1][key] = data
		}
	}
	errs := make([]error, l.shards)
	var replacing sync.WaitGroup
	for i, wanted := range byShard {
		replacing.Go(func() { errs[i] = l.store.Replace(ctx, l.n.ShardAt(i+1), wanted) }) // Stops with ctx.
	}
	replacing.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("replace task set %q: %w", l.name, err)
	}
	return nil
}

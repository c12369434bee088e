package task

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

// Replace makes the set equal to tasks, for a list that is kept elsewhere, such as in a database. It
// writes only the differences, so unchanged tasks keep running. An empty map deletes all tasks.
//
// If [Set.Put] would refuse any key or value, Replace changes nothing. Otherwise it is not atomic:
// after an error, some keys may have changed, and the call can be repeated. Concurrent calls with
// different lists can leave a mixture until the next call, so call Replace on one node at a time, as
// under node.Shard.Lead.
func (s *Set[T]) Replace(ctx context.Context, tasks map[string]T) error {
	l := s.local
	byShard := make([]map[string][]byte, l.shards)
	for i := range byShard {
		byShard[i] = map[string][]byte{}
	}
	for key, value := range tasks {
		data, err := encode(key, value)
		if err != nil {
			return l.keyError("replace", key, err)
		}
		byShard[l.n.Shard(key).ID()-1][key] = data
	}
	errs := make([]error, l.shards)
	var replacing sync.WaitGroup
	for i, wanted := range byShard {
		replacing.Go(func() { errs[i] = l.replace(ctx, l.n.ShardAt(i+1), wanted) }) // Stops with ctx.
	}
	replacing.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("replace task set %q: %w", l.name, err)
	}
	return nil
}

// replace makes the tasks of one shard equal to wanted, which it consumes.
func (s *localSet) replace(ctx context.Context, shard *node.Shard, wanted map[string][]byte) error {
	var changes []node.Op
	for stored, err := range s.list(ctx, shard) {
		if err != nil {
			return err
		}
		value, keep := wanted[stored.Key]
		if !keep {
			changes = append(changes, node.DeleteOp(s.prefix+stored.Key))
		} else if bytes.Equal(value, stored.Value) {
			delete(wanted, stored.Key)
		}
	}
	largest := 0
	for key, value := range wanted {
		changes = append(changes, node.PutOp(s.prefix+key, value, nil))
		largest = max(largest, len(value))
	}
	perTxn := min(fsm.MaxTxnOps, fsm.MaxTxnBytes/(fsm.MaxKey+largest))
	// Leave room in each transaction for the marker that write adds.
	for batch := range slices.Chunk(changes, perTxn-1) {
		if err := s.write(ctx, shard, batch); err != nil {
			return err
		}
	}
	return nil
}

package taskstore

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

// Changes counts the tasks that Replace has found, and those that it has written.
type Changes struct{ Found, Added, Changed, Deleted int }

// Add adds other to c.
func (c *Changes) Add(other Changes) {
	c.Found += other.Found
	c.Added += other.Added
	c.Changed += other.Changed
	c.Deleted += other.Deleted
}

// A difference is the write that corrects one key.
type difference struct {
	key    string
	op     node.Op
	effect Changes
}

// Replace makes the tasks of one shard equal to wanted, whose entries the caller has checked. All
// pauses remain, also those of the keys that it removes. The wake-ups of those keys are removed.
func (s *Store) Replace(ctx context.Context, shard *node.Shard, wanted map[string][]byte) (made Changes, _ error) {
	for {
		done, err := s.tryReplace(ctx, shard, wanted, &made)
		if done || err != nil {
			return made, err
		}
	}
}

// tryReplace adds its writes to made. It returns false if a pause has begun or ended meanwhile.
func (s *Store) tryReplace(ctx context.Context, shard *node.Shard, wanted map[string][]byte, made *Changes) (done bool, _ error) {
	pauseMarker, err := GetOrZero(ctx, shard, s.pauses)
	if err != nil {
		return false, err
	}
	changes, found, err := s.differences(ctx, shard, wanted)
	if err != nil {
		return false, err
	}
	made.Found = found + made.Deleted - made.Added // An earlier try may have written some batches.
	largest := 0
	opsPerKey := 1
	for _, d := range changes {
		largest = max(largest, len(d.op.Value))
		opsPerKey = max(opsPerKey, 1+d.effect.Deleted)
	}
	perTxn := min(fsm.MaxTxnOps, fsm.MaxTxnBytes/(fsm.MaxKey+largest))
	for batch := range slices.Chunk(changes, (perTxn-2)/opsPerKey) { // Leave room for the condition and the marker.
		var ops []node.Op
		var effect Changes
		for _, d := range batch {
			ops = append(ops, d.op)
			if d.effect.Deleted > 0 {
				ops = append(ops, s.forgetWakeOp(d.key))
			}
			effect.Add(d.effect)
		}
		result, err := shard.Txn(ctx, node.Txn{
			If:   []node.Cond{node.ModIs(s.pauses, pauseMarker.Mod)},
			Then: append(ops, s.markOp()),
		})
		if err != nil || !result.Succeeded {
			return false, err
		}
		made.Add(effect)
	}
	return true, nil
}

func (s *Store) differences(ctx context.Context, shard *node.Shard, wanted map[string][]byte) (changes []difference, found int, _ error) {
	paused, err := s.PausedKeys(ctx, shard)
	if err != nil {
		return nil, 0, err
	}
	missing := maps.Clone(wanted)
	for stored, err := range s.List(ctx, shard) {
		if err != nil {
			return nil, 0, err
		}
		delete(missing, stored.Key)
		if stored.Value != nil { // A key without a value only has a pause.
			found++
		}
		if value := wanted[stored.Key]; !bytes.Equal(value, stored.Value) {
			changes = append(changes, difference{stored.Key, s.storeOp(stored.Key, Record{value, paused[stored.Key]}), effectOf(stored.Value, value)})
		}
	}
	for key, value := range missing {
		changes = append(changes, difference{key, s.storeOp(key, Record{value, paused[key]}), effectOf(nil, value)})
	}
	return changes, found, nil
}

func effectOf(before, after []byte) Changes {
	switch {
	case before == nil:
		return Changes{Added: 1}
	case after == nil:
		return Changes{Deleted: 1}
	}
	return Changes{Changed: 1}
}

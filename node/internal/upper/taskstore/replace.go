package taskstore

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

// Replace makes the tasks of one shard equal to wanted, whose entries the caller has checked. All
// pauses remain, also those of the keys that it removes.
func (s *Store) Replace(ctx context.Context, shard *node.Shard, wanted map[string][]byte) error {
	for {
		done, err := s.tryReplace(ctx, shard, wanted)
		if done || err != nil {
			return err
		}
	}
}

// tryReplace returns false if a pause has begun or ended meanwhile.
func (s *Store) tryReplace(ctx context.Context, shard *node.Shard, wanted map[string][]byte) (done bool, _ error) {
	pauseMarker, err := GetOrZero(ctx, shard, s.pauses)
	if err != nil {
		return false, err
	}
	changes, err := s.differences(ctx, shard, wanted)
	if err != nil {
		return false, err
	}
	largest := 0
	for _, op := range changes {
		largest = max(largest, len(op.Value))
	}
	perTxn := min(fsm.MaxTxnOps, fsm.MaxTxnBytes/(fsm.MaxKey+largest))
	for batch := range slices.Chunk(changes, perTxn-2) { // Leave room for the condition and the marker.
		result, err := shard.Txn(ctx, node.Txn{
			If:   []node.Cond{node.ModIs(s.pauses, pauseMarker.Mod)},
			Then: append(batch, s.markOp()),
		})
		if err != nil || !result.Succeeded {
			return false, err
		}
	}
	return true, nil
}

func (s *Store) differences(ctx context.Context, shard *node.Shard, wanted map[string][]byte) (changes []node.Op, _ error) {
	paused, err := s.PausedKeys(ctx, shard)
	if err != nil {
		return nil, err
	}
	missing := maps.Clone(wanted)
	for stored, err := range s.List(ctx, shard) {
		if err != nil {
			return nil, err
		}
		delete(missing, stored.Key)
		if value := wanted[stored.Key]; !bytes.Equal(value, stored.Value) {
			changes = append(changes, s.storeOp(stored.Key, Record{value, paused[stored.Key]}))
		}
	}
	for key, value := range missing {
		changes = append(changes, s.storeOp(key, Record{value, paused[key]}))
	}
	return changes, nil
}

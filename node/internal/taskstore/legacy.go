package taskstore

import (
	"context"

	"github.com/oarlock/oarlock/node"
)

// This file serves clusters that still have processes of release 0.5.0.

// RestorePause reports whether a key is paused although its record no longer says so, and then
// corrects that record. Release 0.5.0 knows no pauses, so its Put and Replace overwrite the prefix.
func (s *Store) RestorePause(ctx context.Context, key string) (paused bool, _ error) {
	for shard := s.n.Shard(key); ; {
		pause, err := GetOrZero(ctx, shard, s.pauses+key)
		if err != nil || pause.Mod == 0 {
			return false, err
		}
		record, revision, err := s.Get(ctx, key)
		if err != nil || record.Paused {
			return true, err
		}
		record.Paused = true
		result, err := shard.Txn(ctx, node.Txn{
			If:   []node.Cond{node.KeyExists(s.pauses + key), node.ModIs(s.tasks+key, revision)},
			Then: []node.Op{s.storeOp(key, record), s.markOp()},
		})
		if err != nil || result.Succeeded {
			return true, err
		}
	}
}

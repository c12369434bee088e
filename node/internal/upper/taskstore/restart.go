package taskstore

import (
	"context"
	"iter"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node"
)

// restartTTL is how long a node can still learn of a restart that it has missed. The records must
// expire, because a deleted key or a key on demand can be restarted too.
const restartTTL = 24 * time.Hour

// A Restart has the revisions of a key's last two restarts. Both matter to a node that has missed them,
// because the first stops a run and the second fences that run.
type Restart struct {
	Key              string
	Previous, Latest node.Revision // Previous is 0 if it is unknown
}

// Restart tells all nodes that have a run of a key to restart it. It returns ErrNoKey for a key that
// cannot run.
func (s *Store) Restart(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	// The write comes first, because a deleted key may still have a run that must be fenced.
	if err := s.storeRestart(ctx, key); err != nil {
		return err
	}
	return s.checkKnown(ctx, key)
}

// Restarts yields the recent restarts in a shard. An error comes last.
func (s *Store) Restarts(ctx context.Context, shard *node.Shard) iter.Seq2[Restart, error] {
	return func(yield func(Restart, error) bool) {
		for record, err := range listBelow(ctx, shard, s.restarts) {
			if !yield(parseRestart(record.Key, record), err) {
				return
			}
		}
	}
}

// WatchRestarts calls apply for a recent restart of a key, and then for each further restart. It
// returns the error of node.Shard.Watch.
func (s *Store) WatchRestarts(ctx context.Context, key string, apply func(Restart)) error {
	name := s.restarts + key
	for e, err := range s.n.Shard(key).Watch(ctx, name, &node.WatchOptions{Initial: true, Relist: true}) {
		if err != nil {
			return err
		}
		if e.Type == node.EventPut && e.Record.Key == name {
			apply(parseRestart(key, e.Record))
		}
	}
	return context.Cause(ctx)
}

func (s *Store) storeRestart(ctx context.Context, key string) error {
	name, shard := s.restarts+key, s.n.Shard(key)
	for {
		previous, err := GetOrZero(ctx, shard, name)
		if err != nil {
			return err
		}
		result, err := shard.Txn(ctx, node.Txn{
			If: []node.Cond{node.ModIs(name, previous.Mod)},
			Then: []node.Op{
				node.PutOp(name, strconv.AppendUint(nil, uint64(previous.Mod), 10), &node.PutOptions{TTL: restartTTL}),
				node.PutOp(s.tasks, []byte(key), nil),
			},
		})
		if err != nil || result.Succeeded {
			return err
		}
	}
}

func parseRestart(key string, record node.Record) Restart {
	previous, _ := strconv.ParseUint(string(record.Value), 10, 64) // Other text counts as unknown.
	return Restart{Key: key, Previous: min(node.Revision(previous), record.Mod), Latest: record.Mod}
}

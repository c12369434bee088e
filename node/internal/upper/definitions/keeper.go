package definitions

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// A Keeper remembers the record of a definition, and stores it again if a recovery has lost it. The
// Keeper accepts every other change, including a deletion. It is safe for concurrent use.
type Keeper struct {
	Node  *node.Node
	Shard *node.Shard
	Key   string
	// With lists further writes that belong to the definition.
	With []node.Op
	// Precedes, if set, reports whether stored is an earlier form of known. Without Precedes, the first
	// write after a recovery stands, even if its node had missed the last change.
	Precedes func(stored, known []byte) bool

	mu    sync.Mutex  // guards known
	known node.Record // zero if there is nothing to keep
}

// Assume gives the Keeper a value of unknown age, unless it has observed a record.
func (k *Keeper) Assume(value []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.known.Mod == 0 {
		k.known = node.Record{Value: value, Mod: 1}
	}
}

// Observe takes the record as the shard had it at a revision, or a zero record if the shard had none.
// If current is false, the shard has a newer record by now, and the caller must not act on its own.
func (k *Keeper) Observe(ctx context.Context, stored node.Record, at node.Revision) (current bool, _ error) {
	replaced, err := k.replaceIfLost(ctx, stored)
	if replaced || err != nil {
		return false, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if at < k.known.Mod {
		return false, nil
	}
	k.known = stored
	return true, nil
}

// ObserveEvent is Observe for a put or a deletion of the record.
func (k *Keeper) ObserveEvent(ctx context.Context, e node.Event) (current bool, _ error) {
	if e.Type != node.EventPut {
		e.Record = node.Record{}
	}
	return k.Observe(ctx, e.Record, e.Revision)
}

// Watch is node.Shard.Watch with Initial and Relist, for a prefix of the key. It observes the record,
// and leaves out the events that are not current. Call Watch again after an outage has ended it.
func (k *Keeper) Watch(ctx context.Context, prefix string) iter.Seq2[node.Event, error] {
	return func(yield func(node.Event, error) bool) {
		found := false
		for e, err := range k.Shard.Watch(ctx, prefix, &node.WatchOptions{Initial: true, Relist: true}) {
			current := true
			switch {
			case err != nil:
			case e.Record.Key == k.Key:
				found = true
				current, err = k.ObserveEvent(ctx, e)
			case e.Type == node.EventSynced && !found:
				_, err = k.Observe(ctx, node.Record{}, e.Revision)
			}
			if err != nil {
				yield(node.Event{}, err)
				return
			}
			if current && !yield(e, nil) {
				return
			}
		}
	}
}

// Restore reads the record, and stores the definition again if a recovery has lost it.
func (k *Keeper) Restore(ctx context.Context) error {
	for {
		stored, err := k.Shard.Get(ctx, k.Key)
		if err != nil && !base.IsShardReply(err, node.ErrNotFound) {
			return err
		}
		replaced, err := k.replaceIfLost(ctx, stored)
		if !replaced || err != nil {
			return err
		}
	}
}

// replaceIfLost also returns true if another node has replaced the record first.
func (k *Keeper) replaceIfLost(ctx context.Context, stored node.Record) (replaced bool, _ error) {
	k.mu.Lock()
	known := k.known
	k.mu.Unlock()
	lost, err := k.isLost(ctx, stored, known)
	if !lost || err != nil {
		return false, err
	}
	result, err := k.Shard.Txn(ctx, node.Txn{
		If:   []node.Cond{node.ModIs(k.Key, stored.Mod)},
		Then: append([]node.Op{node.PutOp(k.Key, known.Value, nil)}, k.With...),
	})
	if result.Succeeded {
		k.Node.Logger().Info("stored a definition again after a recovery", "shard", k.Shard.ID(), "key", k.Key)
	}
	return err == nil, err
}

// isLost reports whether a recovery has put stored in the place of the newer record known.
func (k *Keeper) isLost(ctx context.Context, stored, known node.Record) (bool, error) {
	overtaken := stored.Mod != 0 && stored.Mod <= known.Mod
	if known.Mod == 0 || overtaken || bytes.Equal(stored.Value, known.Value) {
		return false, nil
	}
	// A recovery sets the Mod of every record to its base, but keeps Create and Version.
	older := cmp.Or(cmp.Compare(stored.Create, known.Create), cmp.Compare(stored.Version, known.Version)) < 0
	precedes := k.Precedes != nil && k.Precedes(stored.Value, known.Value)
	if stored.Mod != 0 && !older && !precedes {
		return false, nil
	}
	recovery, err := LastRecovery(ctx, k.Node, k.Shard)
	if err != nil || recovery <= known.Mod {
		return false, err
	}
	if stored.Mod != 0 {
		return precedes || stored.Mod == recovery, nil
	}
	// The history begins at the recovery, so it shows a later deletion that this node has missed.
	for newest, err := range k.Shard.History(ctx, k.Key) {
		return newest.Type != node.EventDelete, err
	}
	return true, nil
}

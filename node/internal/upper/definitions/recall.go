package definitions

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	// recallTopic is the topic of Node.Ask that makes a node restore a definition. The question is the key.
	recallTopic = "oarlock/definitions/recall"
	// recallTimeout is how long a member may take for that. The member may first spend seconds on the lost
	// replicas, and giving up too early can create a second pool, which ends the member's pool.
	recallTimeout = 10 * time.Second
	// maxRecalls is how many members are asked at the same time.
	maxRecalls = 64
)

// A registry has the keepers of one node.
type registry struct {
	answering sync.Once
	keepers   sync.Map // a set of *Keeper
}

// Register makes the Keeper serve [Recall], until unregister is called.
func (k *Keeper) Register() (unregister func()) {
	r := bridge.State[registry](k.Node)
	r.answering.Do(func() {
		// The topic is valid, and reserved for this package.
		_, _ = k.Node.Answer(recallTopic, func(ctx context.Context, _ string, key []byte) ([]byte, error) {
			return nil, r.restore(ctx, string(key))
		})
	})
	r.keepers.Store(k, nil)
	return func() { r.keepers.Delete(k) }
}

func (r *registry) restore(ctx context.Context, key string) error {
	for entry := range r.keepers.Range {
		if k := entry.(*Keeper); k.Key == key {
			if err := k.Restore(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// Recall makes the members store a definition again that a recovery has lost, and waits for them. It
// passes over members that do not answer in time, and asks nobody if the shard was never recovered.
func Recall(ctx context.Context, n *node.Node, shard *node.Shard, key string) error {
	recovery, err := LastRecovery(ctx, n, shard)
	if recovery == 0 || err != nil {
		return err
	}
	var asking errgroup.Group
	asking.SetLimit(maxRecalls)
	for m := range n.Members() {
		gone := m.State == node.MemberLeft || m.State == node.MemberFailed
		if gone || m.ID == n.ID() {
			continue
		}
		asking.Go(func() error { // Stops at the timeout.
			ctx, cancel := context.WithTimeout(ctx, bridge.Allow(n, recallTimeout))
			defer cancel()
			_, err := n.Ask(ctx, m.ID, recallTopic, []byte(key))
			return err
		})
	}
	if err := asking.Wait(); err != nil { // A member without definitions does not know the topic.
		n.Logger().Debug("a member did not restore a definition", "key", key, "err", err)
	}
	return bridge.State[registry](n).restore(ctx, key)
}

// LastRecovery returns the revision with which a shard continued after its last recovery, or zero if
// there was none. The shard may have lost whatever a node has seen at a lower revision.
func LastRecovery(ctx context.Context, n *node.Node, shard *node.Shard) (node.Revision, error) {
	first, err := shard.Base(ctx)
	if first == bridge.ClusterBase(n) {
		return 0, err
	}
	return node.Revision(first), err
}

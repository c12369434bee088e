package entity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
	"github.com/oarlock/oarlock/node/pool"
)

// retryInterval is the pause after a failed call to the cluster.
const retryInterval = 200 * time.Millisecond

// placementTopic, followed by a kind's name, is the topic of Node.Ask for the kind's placement.
const placementTopic = "oarlock/entity-placement/"

// A placement says who holds a kind's keys and where its records are. It is stored, because nodes
// that disagreed about it would all have valid guards for the same key.
type placement struct {
	Format int    `json:"format"`
	Pool   string `json:"pool,omitempty"`
	// Buckets is the pool's initial number of partitions. Each has its own range of the alarm index,
	// which its halves share after a doubling.
	Buckets int `json:"buckets,omitempty"`
	// Shards is the number of shards if it does not divide Buckets. Records are then not in the
	// shards of their keys, so an import into another number of shards would misplace them.
	Shards int `json:"shards,omitempty"`
}

func placementOf(n *node.Node, p *pool.Pool) placement {
	if p == nil {
		return placement{Format: storedFormat}
	}
	pl := placement{Format: storedFormat, Pool: p.Name(), Buckets: p.InitialPartitions()}
	for range n.Shards() {
		pl.Shards++
	}
	if pl.Buckets%pl.Shards == 0 {
		pl.Shards = 0
	}
	return pl
}

func (p placement) String() string {
	if p.Pool == "" {
		return "the shards' owners"
	}
	text := fmt.Sprintf("pool %q, created with %d partitions", p.Pool, p.Buckets)
	if p.Shards != 0 {
		text += fmt.Sprintf(" on %d shards", p.Shards)
	}
	return text
}

func (p placement) encode() []byte {
	value, _ := json.Marshal(p) // Strings and integers always encode.
	return value
}

// keep offers an established placement to other nodes, and stores it again after a recovery.
func (p placement) keep(n *node.Node, name string) {
	answer := func(context.Context, string, []byte) ([]byte, error) { return p.encode(), nil }
	if _, err := n.Answer(placementTopic+name, answer); err != nil {
		return // An earlier Open keeps the placement.
	}
	keeper := &definitions.Keeper{Node: n, Shard: n.Shard(keyspace.Kinds), Key: keyspace.Kinds + name}
	keeper.Assume(p.encode())
	rt := bridge.Of(n).Runtime
	rt.Tasks.Go(func() { // Stops with the node.
		defer keeper.Register()()
		for ; rt.Ctx.Err() == nil; syncx.Sleep(rt.Ctx, retryInterval) {
			for _, err := range keeper.Watch(rt.Ctx, keeper.Key) {
				if err != nil {
					rt.Log.Debug("the watch of a kind's placement ended", "kind", name, "err", err)
				}
			}
		}
	})
}

// create stores the placement of a new kind. It returns node.ErrConflict if the kind exists, which
// includes a kind that a recovery has lost and another node still uses.
func (p placement) create(ctx context.Context, n *node.Node, name string) error {
	shard, key := n.Shard(keyspace.Kinds), keyspace.Kinds+name
	if err := definitions.Recall(ctx, n, shard, key); err != nil {
		return err
	}
	_, err := shard.CompareAndSwap(ctx, key, 0, p.encode(), nil)
	return err
}

// establish stores p as the placement of a new kind, or checks it against the stored placement.
func (p placement) establish(ctx context.Context, n *node.Node, name string) error {
	for {
		stored, err := readOrBorrowPlacement(ctx, n, name)
		if isAbsent(err) {
			stored = p
			err = p.create(ctx, n, name)
		}
		transient := errors.Is(err, node.ErrConflict) || base.IsOutage(err)
		switch {
		case err == nil && stored != p:
			return fmt.Errorf("%w: it runs on %v, but Options.Pool selects %v", ErrMismatch, stored, p)
		case !transient || ctx.Err() != nil:
			return err
		}
		syncx.Sleep(ctx, retryInterval) // If ctx ends, the next read reports its cause.
	}
}

// readOrBorrowPlacement asks other nodes if the placements' shard has no quorum. A placement never changes.
func readOrBorrowPlacement(ctx context.Context, n *node.Node, name string) (placement, error) {
	read, cancel := context.WithTimeout(ctx, n.RequestTimeout())
	defer cancel()
	p, err := readPlacement(read, n, name)
	if errors.Is(err, node.ErrNoQuorum) && ctx.Err() == nil {
		if value := definitions.Borrow(ctx, n, placementTopic+name); value != nil {
			return parsePlacement(value)
		}
	}
	return p, err
}

func readPlacement(ctx context.Context, n *node.Node, name string) (placement, error) {
	record, err := n.Shard(keyspace.Kinds).Get(ctx, keyspace.Kinds+name)
	if isAbsent(err) {
		return placement{}, fmt.Errorf("%w: there is no such kind", node.ErrNotFound)
	} else if err != nil {
		return placement{}, err
	}
	return parsePlacement(record.Value)
}

func parsePlacement(value []byte) (placement, error) {
	var p placement
	if json.Unmarshal(value, &p) != nil || p.Format != storedFormat {
		return placement{}, fmt.Errorf("%w: the kind's placement is damaged or from a newer release: %.200q", node.ErrBadValue, value)
	}
	return p, nil
}

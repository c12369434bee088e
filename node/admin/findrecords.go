package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// findPatience is how long the search for a key waits for a shard. The result is only a hint, so the search
// does not wait out a failover.
const findPatience = 500 * time.Millisecond

// FindRecords returns the records with exactly this key in all shards, without their values, in one page.
// A shard that does not answer within about half a second is listed in [Page.Unavailable].
func (c *Client) FindRecords(ctx context.Context, key string) (Page[Record], error) {
	return get[Page[Record]](ctx, c, "find-records", Where{}.values("key", key))
}

func (c *call) findRecords() (Page[Record], error) {
	key := c.required("key")
	if c.err != nil {
		return Page[Record]{}, c.err
	}
	return c.recordsNamed(key, findPatience)
}

// recordsNamed finds a key in all shards, because the service may store it under any shard key.
func (c *call) recordsNamed(key string, patience time.Duration) (Page[Record], error) {
	return searchShards(c, patience, func(ctx context.Context, s *node.Shard) (Record, error) {
		rec, err := s.Get(ctx, key)
		return recordOf(s.ID(), rec, false), err
	})
}

// locksNamed is like recordsNamed for a lock that is in use.
func (c *call) locksNamed(name string) (Page[Lock], error) {
	return searchShards(c, shardPatience, func(ctx context.Context, s *node.Shard) (Lock, error) { return lockNamed(ctx, s, name) })
}

func lockNamed(ctx context.Context, s *node.Shard, name string) (Lock, error) {
	for info, err := range s.Locks(ctx, name) {
		if err != nil || info.Name == name {
			return lockOf(s.ID(), info, true, false), err
		}
		break // A name sorts first among those with its prefix.
	}
	return Lock{}, node.ErrNotFound
}

// searchShards asks all shards at once. find returns node.ErrNotFound for a shard without a result.
func searchShards[T any](c *call, patience time.Duration, find func(context.Context, *node.Shard) (T, error)) (Page[T], error) {
	page := Page[T]{Items: []T{}}
	shards := slices.Collect(c.node.Shards())
	if len(shards) == 0 {
		return page, errNoCluster
	}
	ctx, cancel := context.WithTimeout(c.ctx(), c.allow(patience))
	defer cancel()
	found, errs := syncx.TryMap(shards, func(s *node.Shard) (T, error) { return find(ctx, s) })
	for i, err := range errs {
		switch {
		case err == nil:
			page.Items = append(page.Items, found[i])
		case errors.Is(err, node.ErrInvalid), errors.Is(err, node.ErrTooLarge):
			return page, err
		case !errors.Is(err, node.ErrNotFound):
			page.Unavailable = append(page.Unavailable, shards[i].ID())
		}
	}
	return page, nil
}

package admin

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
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
	page := Page[Record]{Items: []Record{}}
	key, shards := c.required("key"), c.selectedShards()
	if c.err != nil {
		return page, c.err
	}
	ctx, cancel := context.WithTimeout(c.ctx(), bridge.Allow(c.node, findPatience))
	defer cancel()
	found, errs := syncx.TryMap(shards, func(s *node.Shard) (Record, error) {
		rec, err := s.Get(ctx, key)
		return recordOf(s.ID(), rec, false), err
	})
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

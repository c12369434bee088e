package workload

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node/pool"
)

const cursorPartitions = 4

// Cursors makes the node a worker of a pool whose holders keep a cursor in memory, and save it only
// at the hand-over.
func Cursors(c *Client) {
	c.ownPool("cursors", cursorPartitions, func(ctx context.Context, part *pool.Partition) error {
		c.increment(ctx, fmt.Sprint("cursor ", part.Index()), part.Shard(), part, func() { <-ctx.Done() })
		if ctx.Err() == nil {
			return errors.New("cannot read the cursor")
		}
		return nil
	})
}

package workload

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

// fenced returns the view through which a program would write under h, which is a hold in the shard.
func (c *Client) fenced(shard int, h node.Hold) *node.Shard {
	if holder, ok := h.(interface{ Shard() *node.Shard }); ok {
		return holder.Shard()
	}
	return c.N.ShardAt(shard).Guarded(h)
}

// writeIfLost writes to another shard through a plain handle, if the clock says that h is lost. held
// ends with h. After a pause, the write races with the timer that ends held.
func (c *Client) writeIfLost(held context.Context, name string, shard int, h node.Hold) {
	if !errors.Is(h.Check(), node.ErrLost) {
		return
	}
	ctx, cancel := context.WithTimeout(held, callTimeout)
	defer cancel()
	e := c.New(history.Event{Kind: history.Late, Shard: shard%c.Shards + 1, Name: name, Token: uint64(h.Token())})
	_, err := c.N.ShardAt(e.Shard).Put(ctx, "late/"+name, nil, nil)
	c.Finish(e, outcome(err))
}

package workload

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

// membership requires the node to become ready. After a wipe, it also follows the runbook for a
// lost disk. The lab therefore never wipes a second disk before the first has been replaced.
func membership(c *Client) {
	replaced := c.Replaces == ""
	c.Loop("ready", 500*time.Millisecond, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		replaced = replaced || c.replace(ctx)
		return replaced && c.N.Ready(ctx) == nil
	})
}

// replace removes the node's former identity, and reports whether its replicas have been rebuilt.
func (c *Client) replace(ctx context.Context) bool {
	if err := c.N.Remove(ctx, c.Replaces); err != nil && !errors.Is(err, node.ErrNotFound) {
		return false
	}
	if slices.ContainsFunc(c.N.Status().Shards, func(s node.ShardStatus) bool {
		return slices.Contains(s.Replicas, c.Replaces)
	}) {
		return false
	}
	moves, err := c.N.Plan(ctx)
	return err == nil && !slices.ContainsFunc(moves, func(m node.Move) bool {
		return m.Busy || slices.Contains(m.From, c.Replaces)
	})
}

// terms records each new Raft term of the local replicas, including that of the system shard.
func terms(c *Client) {
	c.Go(func(ctx context.Context) {
		seen := make([]uint64, c.Shards+1)
		for sleep(ctx, 100*time.Millisecond) {
			for shard := range seen {
				if term := c.Term(shard); term > seen[shard] {
					seen[shard] = term
					c.Record(history.Event{Kind: history.Term, Shard: shard, Token: term})
				}
			}
		}
	})
}

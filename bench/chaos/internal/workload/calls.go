package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/pool"
)

// The pool that serves calls, and the number of keys that are called.
const (
	CallPool       = "calls"
	CallPartitions = 2
	CallKeys       = 8
)

// labMethod takes the ID of a history.Call, and returns the address of the process that ran it.
func labMethod() call.Method[uint64, string] { return call.Method[uint64, string]{Name: "lab"} }

// Calls handles and makes calls, both to the owners of shards and to the holders of partitions.
func Calls(c *Client) {
	work := func(ctx context.Context, _ string, _ node.Hold) { sleep(ctx, rand.N(100*time.Millisecond)) }
	var opened atomic.Pointer[pool.Pool]
	_ = c.HandleCalls(c.N, work) // After an error, the node is closed or the recovery check fails.
	c.Go(func(ctx context.Context) {
		for sleep(ctx, retryInterval) {
			if p, err := pool.Open(ctx, c.N, CallPool, CallPartitions); err == nil {
				if c.HandleCalls(p, work) == nil {
					opened.Store(p)
					<-ctx.Done()
				}
				p.Close()
			}
		}
	})
	c.Loop("call a shard", 500*time.Millisecond, func(ctx context.Context) bool {
		return c.Call(ctx, c.N, rand.IntN(CallKeys)) == nil
	})
	c.Loop("call a partition", 500*time.Millisecond, func(ctx context.Context) bool {
		p := opened.Load()
		return p != nil && c.Call(ctx, p, rand.IntN(CallKeys)) == nil
	})
}

// HandleCalls handles the calls for a target until it is closed. The handler records its hold, and
// passes the hold and its name to work.
func (c *Client) HandleCalls(target call.Target, work func(context.Context, string, node.Hold)) error {
	_, err := labMethod().Handle(target, func(ctx context.Context, _ string, id uint64) (string, error) {
		var hold node.Hold = node.OwnershipOf(ctx)
		e := history.Event{Kind: history.Handled, Stream: id, Value: c.Web.addr()}
		if part := pool.FromContext(ctx); part != nil {
			hold, e.Name = part, history.PartitionName(CallPool, part.Index(), part.Of())
		} else if shard := node.OwnershipOf(ctx).Shard(); shard != nil {
			e.Name = history.ShardName(shard.ID())
		}
		e.Token = uint64(hold.Token())
		c.Finish(c.New(e), outcome(hold.Check()))
		work(ctx, e.Name, hold)
		return e.Value, nil
	})
	return err
}

// Call makes and records one call for the key with the given number.
func (c *Client) Call(ctx context.Context, target call.Target, number int) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := strconv.Itoa(number)
	shard := c.N.Shard(key).ID()
	if shard == 0 {
		return errors.New("the node has not joined the cluster")
	}
	name := history.ShardName(shard)
	if p, ok := target.(*pool.Pool); ok {
		name = history.PartitionName(CallPool, p.PartitionOf(key), CallPartitions)
	}
	e := c.Begin(history.Event{Kind: history.Call, Name: name})
	var err error
	e.Value, err = labMethod().Call(ctx, target, key, e.ID)
	if err != nil {
		e.Note = err.Error()
	}
	c.Finish(e, outcome(err))
	return err
}

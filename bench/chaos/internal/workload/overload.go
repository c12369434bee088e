package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

const (
	// Each tick of an overload starts this many calls of each kind.
	overloadTick               = 10 * time.Millisecond
	addsPerTick, othersPerTick = 200, 20
	overloadTimeout            = 500 * time.Millisecond
)

// Overload offers a shard more additions, updates and lock requests than it can serve, until ctx
// ends. It then records the counters that those calls have raised.
func (c *Client) Overload(ctx context.Context) {
	shard := c.N.ShardAt(1 + rand.IntN(c.Shards))
	prefix := fmt.Sprintf("overload/"+valueFormat, c.Node, c.Now())
	added, updated := &floodedCounter{shard: shard, key: prefix + "/added"}, &floodedCounter{shard: shard, key: prefix + "/updated"}
	var calls sync.WaitGroup
	start := func(n int, call func(context.Context)) {
		for range n {
			calls.Go(func() { // stops at the call's deadline
				ctx, cancel := context.WithTimeout(context.Background(), overloadTimeout)
				defer cancel()
				call(ctx)
			})
		}
	}
	for sleep(ctx, overloadTick) {
		start(addsPerTick, added.add)
		start(othersPerTick, updated.update)
		start(othersPerTick, func(ctx context.Context) {
			if l, err := shard.Lock(ctx, "overload", nil); err == nil {
				_ = l.Unlock(ctx) // continues in the background after an error
			}
		})
	}
	calls.Wait()
	added.record(c)
	updated.record(c)
}

// A floodedCounter is a record that only one overload raises, with the outcomes of its calls.
type floodedCounter struct {
	shard              *node.Shard
	key                string
	succeeded, unknown atomic.Uint64
}

func (k *floodedCounter) add(ctx context.Context) {
	_, err := k.shard.Add(ctx, k.key, 1)
	k.count(err)
}

func (k *floodedCounter) update(ctx context.Context) {
	_, err := k.shard.Update(ctx, k.key, func(old []byte) ([]byte, error) {
		return strconv.AppendUint(nil, numberIn(old)+1, 10), nil
	})
	k.count(err)
}

func (k *floodedCounter) count(err error) {
	switch outcome(err) {
	case history.OK:
		k.succeeded.Add(1)
	case history.Unknown:
		k.unknown.Add(1)
	}
}

func (k *floodedCounter) record(c *Client) {
	e := c.New(history.Event{Kind: history.Counted, Shard: k.shard.ID(), Name: k.key, Previous: k.succeeded.Load(), Token: k.unknown.Load()})
	r, err := k.shard.Get(context.Background(), k.key)
	if err == nil || errors.Is(err, node.ErrNotFound) {
		e.Revision = numberIn(r.Value)
		c.Finish(e, history.OK)
	}
}

func numberIn(value []byte) uint64 {
	n, _ := strconv.ParseUint(string(value), 10, 64) // An absent record counts as zero.
	return n
}

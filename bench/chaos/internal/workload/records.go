package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

const (
	// valueFormat makes every written value unique, by its node and the start of its call.
	valueFormat = "%d@%d"
	// watchesPerNode is the number of shards that a node watches.
	watchesPerNode = 2
	// watchRewind is how many revisions back a new watch starts.
	watchRewind = 20
)

func registerKey(shard int) string { return fmt.Sprint("register/", shard) }

// registers reads and writes one key in each shard. The reader is separate from the writer, so that
// a partitioned owner keeps reading while its writes hang.
func registers(c *Client) {
	for shard := 1; shard <= c.Shards; shard++ {
		c.Loop(fmt.Sprint("read shard ", shard), 300*time.Millisecond, func(ctx context.Context) bool {
			_, ok := c.get(ctx, shard)
			return ok
		})
		c.Loop(fmt.Sprint("write shard ", shard), 600*time.Millisecond, func(ctx context.Context) bool {
			if rand.IntN(2) == 0 {
				return c.Put(ctx, shard)
			}
			old, ok := c.get(ctx, shard)
			return ok && c.Pause(ctx, 20*time.Millisecond) && // gives other writers time to interfere
				c.write(ctx, history.Event{Kind: history.Swap, Shard: shard, Previous: old})
		})
	}
}

// get reads the shard's register and returns its revision, which is 0 if the key does not exist.
func (c *Client) get(ctx context.Context, shard int) (revision uint64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	e := c.New(history.Event{Kind: history.Get, Shard: shard, Name: registerKey(shard)})
	r, err := c.N.ShardAt(shard).Get(ctx, e.Name)
	if errors.Is(err, node.ErrNotFound) {
		err = nil
	}
	e.Value, e.Revision = string(r.Value), uint64(r.Mod)
	c.Finish(e, outcome(err))
	return e.Revision, err == nil
}

// Put writes a new value to the shard's register, and reports whether that succeeded.
func (c *Client) Put(ctx context.Context, shard int) bool {
	return c.write(ctx, history.Event{Kind: history.Put, Shard: shard})
}

// write makes the Put or Swap that e describes.
func (c *Client) write(ctx context.Context, e history.Event) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	e.Name, e.Value = registerKey(e.Shard), fmt.Sprintf(valueFormat, c.Node, c.Now())
	e = c.Begin(e)
	var revision node.Revision
	var err error
	s := c.N.ShardAt(e.Shard)
	if e.Kind == history.Put {
		revision, err = s.Put(ctx, e.Name, []byte(e.Value), nil)
	} else {
		revision, err = s.CompareAndSwap(ctx, e.Name, node.Revision(e.Previous), []byte(e.Value), nil)
	}
	if err == nil {
		e.Revision = uint64(revision)
	}
	c.Finish(e, outcome(err))
	return err == nil
}

// watches follows the registers of some shards.
func watches(c *Client) {
	for k := range min(watchesPerNode, c.Shards) {
		shard := (c.Node*watchesPerNode+k)%c.Shards + 1
		progress := c.Activity(c.Node, fmt.Sprint("watch shard ", shard))
		c.Go(func(ctx context.Context) {
			for c.Pause(ctx, 100*time.Millisecond) {
				if revision, ok := c.get(ctx, shard); ok {
					c.watch(ctx, shard, max(revision, watchRewind+1)-watchRewind, progress)
				}
			}
		})
	}
}

// watch records one stream of changes until it fails. It now and then stops the watch and resumes
// it, which must leave no gap either.
func (c *Client) watch(ctx context.Context, shard int, from uint64, progress func(time.Duration)) {
	start := c.New(history.Event{Kind: history.Watch, Shard: shard, Name: registerKey(shard), Revision: from})
	c.Finish(start, history.OK)
	for ctx.Err() == nil {
		for e, err := range c.N.ShardAt(shard).Watch(ctx, start.Name, &node.WatchOptions{From: node.Revision(from)}) {
			if err != nil {
				return
			}
			value := string(e.Record.Value)
			c.Record(history.Event{
				Kind: history.Change, Stream: start.ID, Shard: shard, Name: start.Name,
				Value: value, Revision: uint64(e.Revision), Previous: uint64(e.Prev.Mod),
			})
			var writer int
			var written time.Duration
			if _, err := fmt.Sscanf(value, valueFormat, &writer, &written); err == nil {
				progress(written)
			}
			from = uint64(e.Revision) + 1
			if rand.IntN(100) == 0 {
				break
			}
		}
	}
}

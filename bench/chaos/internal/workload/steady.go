package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	retryInterval       = 100 * time.Millisecond
	steadyWriteInterval = 500 * time.Millisecond
	steadyRunInterval   = 2 * time.Second
	steadyPartitions    = 16
	steadySchedules     = 3 // one in each of the first shards
)

// Steady runs the work whose availability is measured during a lasting fault. Its rate does not
// depend on the load.
func Steady(c *Client) {
	shards := c.steadyWork(history.ShardWork, 1, c.Shards)
	c.Go(func(ctx context.Context) {
		_ = c.N.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error { // ends with ctx or the node
			return shards[o.Shard().ID()].write(ctx, o.Shard(), o)
		})
	})
	partitions := c.steadyWork(history.PartitionWork, 0, steadyPartitions)
	c.ownPool("steady", steadyPartitions, func(ctx context.Context, part *pool.Partition) error {
		return partitions[part.Index()].write(ctx, part.Shard(), part)
	})
	for shard, work := range c.steadyWork(history.ScheduleWork, 1, min(steadySchedules, c.Shards)) {
		c.Go(func(ctx context.Context) { work.schedule(ctx, shard) })
	}
}

// ownPool declares a task that makes the node a worker of a pool.
func (c *Client) ownPool(name string, size int, work func(context.Context, *pool.Partition) error) {
	c.Go(func(ctx context.Context) {
		for sleep(ctx, retryInterval) {
			if p, err := pool.Open(ctx, c.N, name, size); err == nil {
				_ = p.Own(ctx, nil, work) // ends with ctx or the node
				p.Close()
			}
		}
	})
}

// A steadyUnit is a shard, a partition or a schedule.
type steadyUnit struct {
	c           *Client
	class, name string
	progress    func(began time.Duration)
}

// steadyWork declares count units of a class, numbered from first. Each is an activity of the
// cluster, so it has a beat in the history before the fault begins.
func (c *Client) steadyWork(class string, first, count int) map[int]steadyUnit {
	units := map[int]steadyUnit{}
	for i := first; i < first+count; i++ {
		name := fmt.Sprint(class, " ", i)
		units[i] = steadyUnit{c, class, name, c.Activity(history.NoNode, "steady "+name)}
	}
	return units
}

func (u steadyUnit) beat(token node.Token) {
	u.c.Record(history.Event{Kind: history.Beat, Name: u.name, Note: u.class, Token: uint64(token)})
	u.progress(u.c.Now())
}

// write makes guarded writes at a fixed rate until ctx ends or FailWork is set.
func (u steadyUnit) write(ctx context.Context, s *node.Shard, h node.Hold) error {
	for ctx.Err() == nil {
		if u.c.FailWork.Load() {
			return errors.New("the lab fails the work of this node")
		}
		began := time.Now()
		if _, err := u.c.fenced(s.ID(), h).Put(ctx, "steady/"+u.name, nil, nil); err == nil {
			u.beat(h.Token())
		}
		sleep(ctx, steadyWriteInterval-time.Since(began))
	}
	return nil
}

// schedule takes part in a schedule of the shard until ctx ends or the node stops.
func (u steadyUnit) schedule(ctx context.Context, shard int) {
	name, ok := u.c.keyIn(ctx, shard, "steady")
	if !ok {
		return
	}
	options := &cron.Options{Logger: slog.New(slog.DiscardHandler), AfterAttempt: func(_ cron.Job, err error) {
		if err == nil {
			u.beat(0)
		}
	}}
	_ = cron.Run(ctx, u.c.N, name, cron.Every(steadyRunInterval), options, func(ctx context.Context, job cron.Job) error {
		_, err := u.c.fenced(shard, job.Hold).Put(ctx, "steady/"+u.name, nil, nil)
		return err
	})
}

// keyIn returns a key of the shard, which is the same on every node. It waits until the node knows
// the number of shards, and returns false if ctx ends first.
func (c *Client) keyIn(ctx context.Context, shard int, prefix string) (key string, ok bool) {
	for c.N.Shard(prefix).ID() == 0 {
		if !sleep(ctx, retryInterval) {
			return "", false
		}
	}
	for i := 0; ; i++ {
		if key := fmt.Sprint(prefix, "-", i); c.N.Shard(key).ID() == shard {
			return key, true
		}
	}
}

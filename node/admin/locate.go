package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A location says where a key belongs.
type location struct {
	Key        Text
	Shard      Shard
	Records    []Record // with that key, in any shard
	Locks      []Lock   // likewise
	Kinds      []string // that have an entity with the key
	Tasks      []taskView
	Partitions []poolPartition
	Incomplete string // why some of these may be missing
}

type poolPartition struct {
	Pool string
	Partition
}

// locate returns nil if the request has no key. It finds the shard even without a quorum.
func (c *call) locate() (*location, error) {
	key := c.query.Get("key")
	if key == "" {
		return nil, nil
	}
	h, err := c.clusterHealth()
	if err != nil {
		return nil, err
	}
	if len(h.Shards) == 0 {
		return nil, errNoCluster
	}
	s := c.node.Shard(key)
	l := &location{Key: Text(key), Shard: c.shardsOf(h)[s.ID()]}
	var recordErr, lockErr, entityErr, taskErr error
	var reading sync.WaitGroup // Its goroutines stop at the timeouts of their reads.
	reading.Go(func() { l.Records, recordErr = completeItems(c.recordsNamed(key, shardPatience)) })
	reading.Go(func() { l.Locks, lockErr = completeItems(c.locksNamed(key)) })
	reading.Go(func() { l.Kinds, entityErr = c.findEntities(key) })
	reading.Go(func() { l.Tasks, taskErr = c.findTasks(key) })
	plans, err := c.poolPlans(c.ctx())
	for _, plan := range plans {
		l.Partitions = append(l.Partitions, poolPartition{plan.Name, partitionOf(plan.For(key), c.workerLabels(plan))})
		if len(plan.Unavailable) > 0 {
			err = noAnswerFrom(plan.Unavailable)
		}
	}
	reading.Wait()
	if err := cmp.Or(recordErr, lockErr, entityErr, taskErr, err); err != nil {
		l.Incomplete = errorOf(err).Message
	}
	return l, nil
}

// completeItems returns the result of a search, with an error if some shards did not answer.
func completeItems[T any](page Page[T], err error) ([]T, error) {
	if err == nil && len(page.Unavailable) > 0 {
		err = noAnswerFrom(page.Unavailable)
	}
	return page.Items, err
}

func noAnswerFrom(shards []int) error { return fmt.Errorf("no answer from %s", describeShards(shards)) }

// findEntities returns the kinds that have an entity with the key.
func (c *call) findEntities(key string) (found []string, _ error) {
	ctx, cancel := context.WithTimeout(c.ctx(), c.patience())
	defer cancel()
	kinds, failure := entity.Kinds(ctx, c.node)
	infos, errs := syncx.TryMap(kinds, func(kind entity.KindInfo) (entity.Info, error) { return entity.Inspect(ctx, c.node, kind.Name, key) })
	for i, info := range infos {
		if info.Exists || !info.Alarm.IsZero() {
			found = append(found, kinds[i].Name)
		} else if !isAbsent(errs[i]) {
			failure = cmp.Or(failure, errs[i])
		}
	}
	return found, failure
}

// findTasks returns the key's task in each set that has the key.
func (c *call) findTasks(key string) (found []taskView, _ error) {
	ctx, cancel := context.WithTimeout(c.ctx(), c.patience())
	defer cancel()
	sets, failure := c.listTaskSets(ctx)
	tasks, errs := syncx.TryMap(sets, func(set TaskSet) (taskView, error) { return c.readTask(ctx, set, key) })
	for i, task := range tasks {
		if task.Exists() {
			found = append(found, task)
		} else if !isAbsent(errs[i]) {
			failure = cmp.Or(failure, errs[i])
		}
	}
	return found, failure
}

// isAbsent reports whether a key does not exist, or is too long to exist.
func isAbsent(err error) bool {
	return errors.Is(err, node.ErrNotFound) || errors.Is(err, node.ErrTooLarge)
}

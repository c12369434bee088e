package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A location says where a key is found, and where it belongs.
type location struct {
	Key Text
	// Places begins with the shards that have a record or a lock with the key. It includes the default shard.
	Places     []place
	Partitions []poolPartition
	Incomplete string // why something may be missing
}

// A place is a shard, with what it has under a key.
type place struct {
	Shard     Shard
	IsDefault bool // the key itself selects this shard
	Record    *Record
	Lock      *Lock
	Kinds     []string // that have an entity with the key
	Tasks     []taskView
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
	shards := c.shardsOf(h)
	l := &location{Key: Text(key)}
	own := place{Shard: shards[c.node.Shard(key).ID()], IsDefault: true}
	var records []Record
	var locks []Lock
	var recordErr, lockErr, entityErr, taskErr error
	var reading sync.WaitGroup // Its goroutines stop at the timeouts of their reads.
	reading.Go(func() { records, recordErr = completeItems(c.recordsNamed(key, shardPatience)) })
	reading.Go(func() { locks, lockErr = completeItems(c.locksNamed(key)) })
	reading.Go(func() { own.Kinds, entityErr = c.findEntities(key) })
	reading.Go(func() { own.Tasks, taskErr = c.findTasks(key) })
	plans, err := c.poolPlans(c.ctx())
	for _, plan := range plans {
		l.Partitions = append(l.Partitions, poolPartition{plan.Name, partitionOf(plan.For(key), c.workerLabels(plan))})
		if len(plan.Unavailable) > 0 {
			err = noAnswerFrom(plan.Unavailable)
		}
	}
	reading.Wait()
	l.Places = placesOf(own, shards, records, locks)
	if err := cmp.Or(recordErr, lockErr, entityErr, taskErr, err); err != nil {
		l.Incomplete = errorOf(err).Message
	}
	return l, nil
}

// placesOf returns the shards with a record, then those with only a lock, and last the default shard if it has
// neither.
func placesOf(own place, shards []Shard, records []Record, locks []Lock) (places []place) {
	placeOf := func(shard int) *place {
		if at := slices.IndexFunc(places, func(p place) bool { return p.Shard.Shard == shard }); at >= 0 {
			return &places[at]
		}
		p := place{Shard: shards[shard]}
		if shard == own.Shard.Shard {
			p = own
		}
		places = append(places, p)
		return &places[len(places)-1]
	}
	for _, r := range records {
		placeOf(r.Shard).Record = &r
	}
	for _, l := range locks {
		placeOf(l.Shard).Lock = &l
	}
	placeOf(own.Shard.Shard)
	return places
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

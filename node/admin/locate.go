package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
)

// A location says where a key belongs.
type location struct {
	Key        Text
	Shard      Shard
	Record     *Record // with that key in that shard, if there is one
	Lock       *Lock   // likewise
	Partitions []poolPartition
	Incomplete string // why the record, the lock or partitions may be missing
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
	plans, err := c.poolPlans(c.ctx())
	for _, plan := range plans {
		l.Partitions = append(l.Partitions, poolPartition{plan.Name, partitionOf(plan.For(key), c.workerLabels(plan))})
		if len(plan.Unavailable) > 0 {
			err = fmt.Errorf("no answer from %s", describeShards(plan.Unavailable))
		}
	}
	if err = cmp.Or(l.readShard(c.ctx(), s, c.patience()), err); err != nil {
		l.Incomplete = errorOf(err).Message
	}
	return l, nil
}

// readShard looks for a record and a lock that are named like the key.
func (l *location) readShard(ctx context.Context, s *node.Shard, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	key := string(l.Key)
	if rec, err := s.Get(ctx, key); err == nil {
		l.Record = new(recordOf(s.ID(), rec, false))
	} else if !errors.Is(err, node.ErrNotFound) {
		return err
	}
	for info, err := range s.Locks(ctx, key) { // A name sorts first among those with its prefix.
		if err == nil && info.Name == key {
			l.Lock = new(lockOf(s.ID(), info, false, false))
		}
		return err
	}
	return nil
}

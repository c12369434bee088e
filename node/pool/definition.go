package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
)

// MaxPartitions is the largest number of partitions in a pool.
const MaxPartitions = assign.MaxPartitions

// ErrMismatch means that the requested number of partitions does not fit the existing pool. The
// pool was not changed.
var ErrMismatch = errors.New("the pool has a different number of partitions")

var errNoPool = fmt.Errorf("%w: there is no such pool", node.ErrNotFound)

// A definition is the stored size of a pool. Initial never changes, and Partitions only doubles.
type definition struct {
	Initial    int `json:"initial"`
	Partitions int `json:"partitions"`
}

func decodeDefinition(value []byte) (d definition, err error) {
	err = json.Unmarshal(value, &d)
	inRange := d.Initial >= 1 && d.Partitions <= MaxPartitions
	if err != nil || !inRange || !d.hasHad(d.Partitions) {
		return definition{}, fmt.Errorf("%w: the pool's definition is %.100q", node.ErrBadValue, value)
	}
	return d, nil
}

// hasHad reports whether the pool has this size or had it before a doubling.
func (d definition) hasHad(size int) bool {
	for had := d.Initial; had > 0 && had <= d.Partitions; had *= 2 {
		if had == size {
			return true
		}
	}
	return false
}

// shardOf returns the shard of a partition's lock. A partition and its halves share that shard,
// which makes their tokens comparable. If Initial is a multiple of the number of shards, it is also
// the shard of the partition's keys.
func (d definition) shardOf(index, shards int) int { return index%d.Initial%shards + 1 }

// define creates or doubles the pool as necessary, and returns its definition. A size of zero
// accepts any existing pool.
func define(ctx context.Context, n *node.Node, name string, size int) (definition, error) {
	if size < 0 || size > MaxPartitions {
		return definition{}, fmt.Errorf("%w: %d partitions: give 1 to %d", node.ErrInvalid, size, MaxPartitions)
	}
	home, key := n.Shard(name), keyspaceOf(name).key(definitionKey)
	for {
		d := definition{Initial: size}
		record, err := readDefinition(ctx, n, name, size)
		switch {
		case err == nil:
			d, err = decodeDefinition(record.Value)
			if err != nil || size == 0 || d.hasHad(size) {
				return d, err
			}
			if size != 2*d.Partitions {
				return definition{}, fmt.Errorf("%w: %d were requested, but it has %d and can only be doubled, to %d",
					ErrMismatch, size, d.Partitions, 2*d.Partitions)
			}
		case !isAbsent(err):
			return definition{}, err
		case size == 0:
			return definition{}, errNoPool
		}
		d.Partitions = size
		value, _ := json.Marshal(d) // Two integers always encode.
		result, err := home.Txn(ctx, node.Txn{
			If:   []node.Cond{node.ModIs(key, record.Mod)},
			Then: []node.Op{node.PutOp(key, value, nil), node.PutOp(indexPrefix+name, nil, nil)},
		})
		if err != nil || result.Succeeded {
			return d, err
		}
	}
}

// readDefinition reads the record of a pool's definition. If the record does not cover size, a recovery
// may have lost the pool or a doubling, so the nodes that use the pool restore it first. A new pool
// with another initial size would give their keys a second set of locks.
func readDefinition(ctx context.Context, n *node.Node, name string, size int) (node.Record, error) {
	home, key := n.Shard(name), keyspaceOf(name).key(definitionKey)
	record, err := home.Get(ctx, key)
	if err != nil && !isAbsent(err) {
		return record, err
	}
	if d, err := decodeDefinition(record.Value); err == nil && d.Partitions >= size {
		return record, nil
	}
	if err := definitions.Recall(ctx, n, home, key); err != nil {
		return node.Record{}, err
	}
	return home.Get(ctx, key)
}

// isAbsent reports whether a read found no record. An error can also match ErrNotFound because it
// wraps the cause of a context.
func isAbsent(err error) bool {
	return base.IsShardReply(err, node.ErrNotFound)
}

func countShards(n *node.Node) (count int) {
	for range n.Shards() {
		count++
	}
	return count
}

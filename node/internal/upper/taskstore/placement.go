package taskstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

var errPlanInUse = errors.New("workers still follow the plan")

// A Definition is the stored record of a set. It says where the tasks should run. All nodes follow it,
// whatever their own options, so that they agree on routes. Safety does not depend on it.
type Definition struct {
	Pool   string `json:"pool,omitempty"`
	PerKey bool   `json:"per_key,omitempty"`
	// OnDemand says that keys outside the set can run, and can therefore be paused or restarted.
	OnDemand bool `json:"on_demand,omitempty"`
}

// ParseDefinition decodes a definition. It returns node.ErrBadValue for anything else.
func ParseDefinition(stored []byte) (d Definition, _ error) {
	if json.Unmarshal(stored, &d) != nil {
		return Definition{}, fmt.Errorf("%w: the set's definition is %.100q", node.ErrBadValue, stored)
	}
	return d, nil
}

// Encode returns the stored form of the definition.
func (d Definition) Encode() []byte {
	value, _ := json.Marshal(d) // Strings and booleans always encode.
	return value
}

// Definition returns the set's definition, or node.ErrNotFound if there is no such set.
func (s *Store) Definition(ctx context.Context) (Definition, error) {
	record, err := s.n.Shard(keyspace.TaskSets).Get(ctx, keyspace.TaskSets+s.set)
	if err != nil {
		return Definition{}, err
	}
	return ParseDefinition(record.Value)
}

// An Assignment says where a key of a set with PerKey should run. Its fields are the UUIDs of nodes.
type Assignment struct {
	Holder string `json:"holder"`
	// Next is the node to which the key is moving, if any. That node prepares, and then makes itself
	// the holder.
	Next string `json:"next,omitempty"`
}

// ParseAssignment decodes an assignment. Anything else gives the zero value, which the planner
// replaces.
func ParseAssignment(stored []byte) (a Assignment) {
	if json.Unmarshal(stored, &a) != nil {
		return Assignment{}
	}
	return a
}

// Encode returns the stored form of the assignment.
func (a Assignment) Encode() []byte {
	value, _ := json.Marshal(a) // Strings always encode.
	return value
}

// PlanShard returns the shard that has the workers and the assignments of a set with PerKey.
func (s *Store) PlanShard() *node.Shard { return s.n.Shard(s.set) }

// Assignment returns the assignment of a key, or the zero value if it has none.
func (s *Store) Assignment(ctx context.Context, key string) (Assignment, error) {
	record, err := GetOrZero(ctx, s.PlanShard(), keyspace.TaskAssignments(s.set)+key)
	return ParseAssignment(record.Value), err
}

// Workers returns the UUIDs of the nodes that run a set with PerKey.
func (s *Store) Workers(ctx context.Context) (ids []string, _ error) {
	for record, err := range listBelow(ctx, s.PlanShard(), keyspace.TaskWorkers(s.set)) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, record.Key)
	}
	return ids, nil
}

// RemovePlan deletes all assignments. It fails while a worker is registered, because that worker's
// planner would store them again.
func (s *Store) RemovePlan(ctx context.Context) error {
	workers, err := s.Workers(ctx)
	if err != nil {
		return err
	}
	if len(workers) > 0 {
		return errPlanInUse
	}
	prefix := keyspace.TaskAssignments(s.set)
	var deletions []node.Op
	for record, err := range listBelow(ctx, s.PlanShard(), prefix) {
		if err != nil {
			return err
		}
		deletions = append(deletions, node.DeleteOp(prefix+record.Key))
	}
	for batch := range slices.Chunk(deletions, fsm.MaxTxnOps) {
		if _, err := s.PlanShard().Txn(ctx, node.Txn{Then: batch}); err != nil {
			return err
		}
	}
	return nil
}

package pool

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// revokeAfter is how long a worker waits for a lock before it asks the holder to release it.
const revokeAfter = 2 * time.Second

// errSuperseded means that the pool has been doubled, and the partition must not be used again.
var errSuperseded = errors.New("the partition has been split")

// errFloorReplaced means that a recovery may have lowered the floor since this worker raised it.
var errFloorReplaced = errors.New("the pool's floor has been replaced")

// acquire returns the partition's lock once no other holder of any of its keys is left, and this
// node's earlier callbacks for those keys have returned.
//
// Each size of a pool has its own locks, so a lock alone does not exclude the holder of a partition
// that was split, or of one of its halves. Each shard therefore stores a floor, which only rises,
// and every worker takes these steps in this order:
//
//  1. Raise the floor to its size.
//  2. Acquire its lock.
//  3. Wait until each lock of a smaller size for the same keys has been free since step 1.
//  4. Read the floor, and give up if it is above its size. Start again if its record has changed
//     otherwise since step 1, because a recovery can lose the floor and bring back older locks.
//
// Take two workers that get past step 4 with a common key, one at a smaller size than the other.
// The first read the floor before the second's step 1, so it had its lock before that too. The
// second's token is therefore larger, and its step 3 lasts until the first has released or lost its
// lock. Both locks and the floor are in one shard, whose log orders these events. Nothing depends on
// what either worker believes about the plan.
func (s *slot) acquire(ctx context.Context) (*node.Lock, error) {
	prepared, err := s.prepare(ctx)
	if err != nil {
		return nil, err
	}
	defer s.markMoved()
	lock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	if prepared != nil || len(s.earlier) > 0 {
		s.markMoving()
	}
	s.markReady()
	if held := lock.Context(ctx); !awaitAll(held, s.earlier) {
		err = context.Cause(held)
	}
	if err == nil {
		err = s.awaitAncestors(ctx, prepared)
	}
	if err == nil {
		err = s.checkFloor(ctx, prepared)
	}
	if err != nil {
		s.unlock(lock)
		return nil, err
	}
	return lock, nil
}

// lock waits for the partition's lock.
func (s *slot) lock(ctx context.Context) (*node.Lock, error) {
	answered, err := s.scheduler.admit(ctx, s.shard.ID())
	if err != nil {
		return nil, err
	}
	defer answered()
	return s.queue(ctx, s.id, (*node.Shard).Lock, func() {
		answered()
		if !s.reassigned(s.view.Load()) { // Otherwise calls must still go to the assignee.
			s.markMoving()
		}
	})
}

// A shardState is what a worker's slots in one shard share.
type shardState struct {
	// inspecting has an element while a lock is read. Thousands of reads at once would delay the lease
	// of the shard's owner.
	inspecting chan struct{}
	floor      *syncx.SharedCall[floor]

	turn     chan struct{} // has an element while prepared is in use
	prepared *preparation  // nil until a slot has raised the floor
}

// A floor is the decoded record with floorKey. It is zero in a shard that has seen no doubling.
type floor struct {
	size     int
	revision node.Revision
}

// A preparation is the result of step 1.
type preparation struct {
	floor    floor
	outdated atomic.Bool // step 4 has found another record
	// older has the names of the locks of smaller sizes that may have been in use ever since the
	// floor was raised.
	older sync.Map
}

func newShardState() shardState {
	return shardState{inspecting: make(chan struct{}, 1), floor: syncx.NewSharedCall[floor](), turn: make(chan struct{}, 1)}
}

// prepare raises the shard's floor, and finds the older locks to wait for. The slots of a shard
// share that work. A partition of the initial size needs no preparation, and gets nil.
func (s *slot) prepare(ctx context.Context) (*preparation, error) {
	initial := s.view.Load().Initial
	if s.id.size == initial {
		return nil, nil
	}
	known := s.shardState
	select {
	case known.turn <- struct{}{}:
		defer func() { <-known.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if last := known.prepared; last == nil || last.floor.size < s.id.size || last.outdated.Load() {
		fresh, err := s.newPreparation(ctx, initial)
		if err != nil {
			return nil, err
		}
		known.prepared = fresh
	}
	if known.prepared.floor.size > s.id.size {
		return nil, errSuperseded
	}
	return known.prepared, nil
}

func (s *slot) newPreparation(ctx context.Context, initial int) (*preparation, error) {
	raised, err := s.raiseFloor(ctx)
	if err != nil {
		return nil, err
	}
	prepared := &preparation{floor: raised}
	for size := initial; size < min(raised.size, MaxPartitions); size *= 2 {
		for info, err := range s.shard.Locks(ctx, s.keys.locks(size)) {
			if err != nil {
				return nil, err
			}
			prepared.older.Store(info.Name, nil)
		}
	}
	return prepared, nil
}

func (s *slot) raiseFloor(ctx context.Context) (floor, error) {
	for {
		stored, err := s.readFloor(ctx)
		if err != nil || stored.size >= s.id.size {
			return stored, err
		}
		result, err := s.shard.Txn(ctx, node.Txn{
			If:   []node.Cond{node.ModIs(s.keys.key(floorKey), stored.revision)},
			Then: []node.Op{node.PutOp(s.keys.key(floorKey), []byte(strconv.Itoa(s.id.size)), nil)},
		})
		if err != nil || result.Succeeded {
			return floor{s.id.size, result.Revision}, err
		}
	}
}

func (s *slot) checkFloor(ctx context.Context, prepared *preparation) error {
	stored, err := s.shardState.floor.Do(ctx, func() (floor, error) { return s.readFloor(ctx) })
	if err != nil {
		return err
	}
	return stored.check(s.id.size, prepared)
}

// check is step 4 for a partition of the given size.
func (stored floor) check(size int, prepared *preparation) error {
	switch {
	case stored.size > size:
		return errSuperseded
	case prepared != nil && stored != prepared.floor:
		prepared.outdated.Store(true)
		return errFloorReplaced
	}
	return nil
}

func (s *slot) readFloor(ctx context.Context) (floor, error) {
	record, err := s.shard.Get(ctx, s.keys.key(floorKey))
	if isAbsent(err) {
		return floor{}, nil
	} else if err != nil {
		return floor{}, err
	}
	size, err := strconv.Atoi(string(record.Value))
	if err != nil {
		return floor{}, fmt.Errorf("%w: %s is %.100q", node.ErrBadValue, record.Key, record.Value)
	}
	return floor{size, record.Mod}, nil
}

// awaitAncestors passes through the queue of each older lock for the partition's keys. It takes the
// locks in shared mode, so that the two halves do not wait for each other.
func (s *slot) awaitAncestors(ctx context.Context, prepared *preparation) error {
	for size := s.view.Load().Initial; size < s.id.size; size *= 2 {
		ancestor := s.id.ancestor(size)
		if _, ok := prepared.older.Load(s.keys.lock(ancestor)); !ok {
			continue
		}
		lock, err := s.queue(ctx, ancestor, (*node.Shard).RLock, func() {})
		if err != nil {
			return err
		}
		prepared.older.Delete(s.keys.lock(ancestor))
		s.unlock(lock)
	}
	return nil
}

// A lockFunc is node.Shard.Lock or node.Shard.RLock.
type lockFunc func(*node.Shard, context.Context, string, *node.LockOptions) (*node.Lock, error)

// queue waits for a lock. It calls queued if the lock has another holder.
func (s *slot) queue(ctx context.Context, id partitionID, lock lockFunc, queued func()) (*node.Lock, error) {
	waiting, stop := context.WithCancel(ctx)
	var asker sync.WaitGroup
	defer asker.Wait()
	defer stop()
	view := bridge.OnQueued(s.shard, func() {
		queued()
		asker.Go(func() { s.askToLeave(waiting, id) }) // Stops when the wait ends.
	})
	return lock(view.(*node.Shard), ctx, s.keys.lock(id), nil)
}

// askToLeave asks each holder of a lock to release it after a while, until ctx ends. A holder normally
// leaves when it sees the new plan. If it is partitioned from the plan's shard, it never does.
func (s *slot) askToLeave(ctx context.Context, id partitionID) {
	for asked := node.Token(0); syncx.Sleep(ctx, bridge.Allow(s.n, revokeAfter)); {
		if !s.member.Current() {
			continue
		}
		info, err := s.inspect(ctx, id)
		if err != nil || len(info.Holders) == 0 {
			continue
		}
		h := info.Holders[0]
		newHolder := h.Token != asked && h.Member.ID != s.n.ID()
		if newHolder && s.stillAssigned(ctx) && s.shard.RequestRevoke(ctx, info.Name) == nil {
			asked = h.Token
		}
	}
}

// stillAssigned reports whether the stored plan gives the partition to this worker. On a lossy
// network, the view of a registered worker can be far behind that plan.
func (s *slot) stillAssigned(ctx context.Context) bool {
	newest, err := s.newestStep.Do(ctx, func() (uint64, error) { return s.readNewestStep(ctx) })
	v := s.view.Load()
	return err == nil && v.lastStep() >= newest && !s.reassigned(v)
}

// inspect returns the state of a lock in the slot's shard. It is zero if the lock is free.
func (s *slot) inspect(ctx context.Context, id partitionID) (node.LockInfo, error) {
	select {
	case s.shardState.inspecting <- struct{}{}:
	case <-ctx.Done():
		return node.LockInfo{}, context.Cause(ctx)
	}
	defer func() { <-s.shardState.inspecting }()
	for info, err := range s.shard.Locks(ctx, s.keys.lock(id)) {
		return info, err
	}
	return node.LockInfo{}, nil
}

package pool

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// revokeAfter is how long a worker waits for a lock before it asks the holder to release it.
const revokeAfter = 2 * time.Second

// errSuperseded means that the pool has been doubled, and the partition must not be used again.
var errSuperseded = errors.New("the partition has been split")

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
//  4. Read the floor, and give up if it is above its size.
//
// Take two workers that get past step 4 with a common key, one at a smaller size than the other.
// The first read the floor before the second's step 1, so it had its lock before that too. The
// second's token is therefore larger, and its step 3 lasts until the first has released or lost its
// lock. Both locks and the floor are in one shard, whose log orders these events. Nothing depends on
// what either worker believes about the plan.
func (s *slot) acquire(ctx context.Context) (*node.Lock, error) {
	older, err := s.prepare(ctx)
	if err != nil {
		return nil, err
	}
	defer s.markMoved()
	lock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	if older != nil || len(s.earlier) > 0 {
		s.markMoving()
	}
	s.markReady()
	if held := lock.Context(ctx); !awaitAll(held, s.earlier) {
		err = context.Cause(held)
	}
	if err == nil {
		err = s.awaitAncestors(ctx, older)
	}
	if err == nil {
		err = s.checkFloor(ctx)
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
	floor      *syncx.SharedCall[int]

	turn chan struct{} // has an element while the fields below are in use
	size int           // the floor is at least this
	// older has the names of the locks of smaller sizes that may have been in use ever since the
	// floor was raised.
	older *sync.Map
}

func newShardState() shardState {
	return shardState{inspecting: make(chan struct{}, 1), floor: syncx.NewSharedCall[int](), turn: make(chan struct{}, 1)}
}

// prepare raises the shard's floor, and returns the older locks to wait for. The slots of a shard
// share that work.
func (s *slot) prepare(ctx context.Context) (older *sync.Map, err error) {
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
	if known.size > s.id.size {
		return nil, errSuperseded
	} else if known.size == s.id.size {
		return known.older, nil
	}
	if err := s.raiseFloor(ctx); err != nil {
		return nil, err
	}
	older = &sync.Map{}
	for size := initial; size < s.id.size; size *= 2 {
		for info, err := range s.shard.Locks(ctx, s.keys.locks(size)) {
			if err != nil {
				return nil, err
			}
			older.Store(info.Name, nil)
		}
	}
	known.size, known.older = s.id.size, older
	return older, nil
}

func (s *slot) raiseFloor(ctx context.Context) error {
	for {
		floor, revision, err := s.readFloor(ctx)
		if err != nil || floor >= s.id.size {
			return err
		}
		result, err := s.shard.Txn(ctx, node.Txn{
			If:   []node.Cond{node.ModIs(s.keys.key(floorKey), revision)},
			Then: []node.Op{node.PutOp(s.keys.key(floorKey), []byte(strconv.Itoa(s.id.size)), nil)},
		})
		if err != nil || result.Succeeded {
			return err
		}
	}
}

func (s *slot) checkFloor(ctx context.Context) error {
	floor, err := s.shardState.floor.Do(ctx, func() (int, error) {
		floor, _, err := s.readFloor(ctx)
		return floor, err
	})
	if err == nil && floor > s.id.size {
		return errSuperseded
	}
	return err
}

// readFloor returns zero for a shard that has seen no doubling.
func (s *slot) readFloor(ctx context.Context) (int, node.Revision, error) {
	record, err := s.shard.Get(ctx, s.keys.key(floorKey))
	if isAbsent(err) {
		return 0, 0, nil
	} else if err != nil {
		return 0, 0, err
	}
	floor, err := strconv.Atoi(string(record.Value))
	if err != nil {
		return 0, 0, fmt.Errorf("%w: %s is %.100q", node.ErrBadValue, record.Key, record.Value)
	}
	return floor, record.Mod, nil
}

// awaitAncestors passes through the queue of each older lock for the partition's keys. It takes the
// locks in shared mode, so that the two halves do not wait for each other.
func (s *slot) awaitAncestors(ctx context.Context, older *sync.Map) error {
	for size := s.view.Load().Initial; size < s.id.size; size *= 2 {
		ancestor := s.id.ancestor(size)
		if _, ok := older.Load(s.keys.lock(ancestor)); !ok {
			continue
		}
		lock, err := s.queue(ctx, ancestor, (*node.Shard).RLock, func() {})
		if err != nil {
			return err
		}
		older.Delete(s.keys.lock(ancestor))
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
		if !s.member.current() {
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

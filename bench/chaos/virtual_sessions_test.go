//go:build integration

package main

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

const aimedLock = "lock"

// isolatedHolder partitions a holder that has just opened its session. The owner's clock runs fast.
func isolatedHolder(v *virtualCluster) {
	began := v.now()
	reserve(v.client(1), aimedLock, v.lock(1), began, sessionTTL)
	v.c.Isolate(1)
	defer v.drift([]int{0, 2})()
	v.lock(2)
}

// distantHolder partitions a holder whose renewals are answered late. The last answer still arrives.
func distantHolder(v *virtualCluster) {
	v.lock(1)
	v.c.Delay(1, 0, 300*time.Millisecond, 0)
	v.c.Delay(1, 2, 300*time.Millisecond, 0)
	time.Sleep(sessionTTL)
	v.Drop([]int{1}, []int{0, 2})
	v.lock(2)
}

// holderInFailover partitions an owner that holds a lock. The new owner knows nothing of the
// session's renewals in memory.
func holderInFailover(v *virtualCluster) {
	v.lock(0)
	time.Sleep(sessionTTL)
	v.Reject(0, []int{1, 2})
	v.lock(2)
}

// holderWithoutOwner partitions a holder that has been renewing away from the owner. Only the third
// voter's promise then keeps the session.
func holderWithoutOwner(v *virtualCluster) {
	v.lock(1)
	v.c.Reject(1, 0)
	time.Sleep(2 * sessionTTL)
	v.c.Isolate(1)
	v.lock(2)
}

// frozenHolder has a holder with a frozen clock write after its successor. The write goes through a
// node with a live session, so only the guard can reject it.
func frozenHolder(v *virtualCluster) {
	old, c := v.lock(1), v.client(2)
	defer c.Finish(c.New(history.Event{Kind: history.BadClock}), history.OK)
	v.c.Isolate(1)
	v.c.Freeze(1)
	v.write(2, v.lock(2))
	v.must(old.Check())
	c.Guarded(v.t.Context(), aimedLock, 1, borrowedHold{old})
}

// A borrowedHold has no Shard of its own, so a write under it leaves from the client's node.
type borrowedHold struct{ node.Hold }

func (h borrowedHold) Unwrap() node.Hold { return h.Hold }

// lostReplies breaks a client's connection after the owner has applied its write, and before the
// reply arrives.
func lostReplies(v *virtualCluster) {
	const delay = 20 * time.Millisecond
	for _, i := range []int{1, 2} {
		v.c.Delay(0, i, delay, 0)
		time.AfterFunc(delay*3/2, func() { v.c.Reject(0, i); v.c.Heal() })
		if !v.client(i).Put(v.t.Context(), 1) {
			v.t.Fatalf("the write of node %d was not retried in time", i)
		}
		time.Sleep(2 * time.Second) // until the watches have caught up
	}
}

// lock waits for the lock on node i, and tracks it until the end of the run.
func (v *virtualCluster) lock(i int) *node.Lock {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.t.Context(), time.Minute)
	defer cancel()
	l, err := v.c.Node(i).ShardAt(1).Lock(ctx, aimedLock, nil)
	v.must(err)
	v.t.Cleanup(v.client(i).Track(aimedLock, 1, l))
	return l
}

// write makes a guarded write on node i, which must succeed.
func (v *virtualCluster) write(i int, l *node.Lock) {
	v.t.Helper()
	if !v.client(i).Guarded(v.t.Context(), aimedLock, 1, l) {
		v.t.Fatalf("node %d cannot write under token %d", i, l.Token())
	}
}

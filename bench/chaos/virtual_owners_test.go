//go:build integration

package main

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

// refusedOwner refuses the connections of an owner that has just confirmed its lease. The election
// starts at once, and the voters' clocks run fast.
func refusedOwner(v *virtualCluster) {
	v.confirmLease(ownerLease)
	v.Reject(0, []int{1, 2})
	defer v.drift([]int{1, 2})()
	v.awaitSuccessor(0)
}

// distantOwner lets the acknowledgements of a write reach the owner long after the voters last
// heard from it.
func distantOwner(v *virtualCluster) {
	const delay = 150 * time.Millisecond
	v.confirmLease(ownerLease) // opens the session, so that the next write is a single entry
	v.c.Delay(0, 1, delay, 0)
	v.c.Delay(0, 2, delay, 0)
	time.AfterFunc(delay+5*time.Millisecond, func() { v.Drop([]int{0}, []int{1, 2}) })
	v.confirmLease(ownerLease)
	v.Reject(0, []int{1, 2})
	v.awaitSuccessor(0)
}

// laggingVoter has the new leader elected by one voter that has just heard from the owner, and by
// one that has not for a while.
func laggingVoter(v *virtualCluster) {
	v.c.Reject(0, 1)
	time.Sleep(time.Second)
	v.confirmLease(longLease)
	v.c.Reject(0, 2)
	v.awaitSuccessor(0)
}

// restartedVoters restarts both voters after they have confirmed the lease.
func restartedVoters(v *virtualCluster) {
	v.confirmLease(longLease)
	v.c.Isolate(0)
	v.Kill(1)
	v.Kill(2)
	v.must(v.Start(1))
	v.must(v.Start(2))
	v.awaitSuccessor(0)
}

// votingOwner has the owner elect node 1 while its lease is valid. Neither has heard from a leader
// for a whole lease, because only node 2 has confirmed that lease.
func votingOwner(v *virtualCluster) {
	term := v.c.Term(1, 0)
	v.c.Reject(0, 1)
	time.Sleep(longLease)

	// Node 2 reaches a new term, in an election that is interrupted.
	v.c.Delay(1, 2, 20*time.Millisecond, 0)
	v.c.Reject(0, 2)
	v.awaitTermAfter(term, 2)
	v.c.Reject(1, 2)

	// The owner learns of that term and becomes a follower, so it may vote.
	v.c.HealLink(0, 2)
	v.awaitTermAfter(term, 0)
	v.c.Reject(0, 2)
	v.c.HealLink(0, 1)
	v.awaitSuccessor(0)
}

// lateRelease delays the release of a deposed owner until its successor owns the shard, and then
// deposes the successor. The third owner would not wait if that release had been applied.
func lateRelease(v *virtualCluster) {
	others := []int{1, 2, 3, 4}
	o := v.confirmLease(longLease)
	v.Reject(0, others)
	time.Sleep(longLease / 4)
	v.c.Heal() // Node 0 now follows the new leader, and forwards its proposals.
	time.Sleep(longLease * 6 / 10)
	v.Shutdown(0)
	<-o.Done()
	v.must(o.Check()) // The hand-over has begun, and the release follows the drain.
	v.c.Partition([]int{0})

	second := v.awaitSuccessor(0)
	v.c.HealLink(0, second)
	v.c.PartitionOneWay(second, 0)
	time.Sleep(10 * time.Millisecond) // until the release has arrived
	v.c.Isolate(0)
	v.Reject(second, slices.DeleteFunc(others, func(i int) bool { return i == second }))
	v.awaitSuccessor(second)
}

// shardHandOver hands the shard over. The old owner is the last node to learn of the new claim.
func shardHandOver(v *virtualCluster) {
	v.c.Delay(0, 1, 5*time.Millisecond, 0)
	v.c.PinOwner(1, 1)
	v.awaitSuccessor(0)
}

// confirmLease makes node 0 commit a write as the owner, which extends its lease from the start of
// that write. The caller must keep the node from releasing the shard during the lease.
func (v *virtualCluster) confirmLease(lease time.Duration) node.Hold {
	v.t.Helper()
	c, name := v.client(0), history.ShardName(1)
	o, owns := c.N.ShardAt(1).Owned()
	began := v.now()
	if !owns || !c.Guarded(v.t.Context(), name, 1, o) {
		v.t.Fatal("node 0 cannot write as the owner")
	}
	reserve(c, name, o, began, lease)
	return o
}

// awaitSuccessor waits until another node has recorded an ownership, and returns that node.
func (v *virtualCluster) awaitSuccessor(old int) (next int) {
	v.t.Helper()
	v.c.Await("a new owner", func() bool {
		next = v.log.Holder(history.ShardName(1))
		return next != old
	})
	return next
}

func (v *virtualCluster) awaitTermAfter(term uint64, i int) {
	v.t.Helper()
	v.c.Await("a new term", func() bool { return v.c.Term(1, i) > term })
}

package nodetest

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
)

// A state is the state of one replica at one instant.
type state struct {
	i             int
	applied, hash uint64
}

// A seat is a node and a shard of which the node may have a replica.
type seat struct{ i, shard int }

// hashed is the last state of a replica whose hash was taken.
type hashed struct {
	inside env.Inspector // identifies the run of the node in which the hash was taken
	state
}

// states returns the states of the shard's replicas on running, healthy nodes. A replica is hashed
// again if it has applied entries since its last hash, or if fresh is true.
func (k *checker) states(shard int, fresh bool) []state {
	var all []state
	for _, m := range k.c.all() {
		n, inside := m.look()
		if n == nil || n.Err() != nil || ended(n) {
			continue
		}
		applied, ok := inside.Applied(shard)
		if !ok {
			continue
		}
		at := seat{m.i, shard}
		if h := k.hashed[at]; fresh || h.inside != inside || h.applied != applied {
			hash, ok := inside.Hash(shard)
			if !ok {
				continue
			}
			k.hashed[at] = hashed{inside, state{m.i, applied, hash}}
		}
		all = append(all, k.hashed[at].state)
	}
	return all
}

// differ returns two replicas that have applied the same entries and differ.
func differ(all []state) (a, b state, found bool) {
	first := map[uint64]state{}
	for _, s := range all {
		f, ok := first[s.applied]
		if !ok {
			first[s.applied] = s
		} else if f.hash != s.hash {
			return f, s, true
		}
	}
	return a, b, false
}

// checkStates checks that replicas that have applied the same entries are equal. The index and the
// hash are not read atomically, so a difference counts only if it persists once all goroutines are
// idle.
func (k *checker) checkStates(fresh bool) {
	for s := range k.c.o.Shards + 1 {
		a, b, found := differ(k.states(s, fresh))
		if !found {
			continue
		}
		time.Sleep(time.Nanosecond) // returns once all goroutines are blocked
		if x, y, still := differ(k.states(s, true)); still && x == a && y == b {
			k.failf("the replicas of shard %d on nodes %d and %d differ at index %d: %x and %x", s, a.i, b.i, a.applied, a.hash, b.hash)
		}
	}
}

// awaitStates checks that healthy replicas reach the same index and are then equal.
func (k *checker) awaitStates() {
	elected := time.Now().Add(elect)
	for s := range k.c.o.Shards + 1 {
		k.awaitLeader(s, elected)
		for began := time.Now(); k.led(s) && !level(k.states(s, false)); time.Sleep(look) {
			if time.Since(began) > converge {
				k.failf("the replicas of shard %d are not level after %v: %v", s, converge, k.states(s, false))
				break
			}
		}
	}
	k.checkStates(true)
}

// awaitLeader waits until the given time for a leaderless shard with a quorum to elect a leader.
// This is needed if, for example, a test ends with the crash of the owner.
func (k *checker) awaitLeader(shard int, until time.Time) {
	if k.led(shard) || !k.majority(shard) {
		return
	}
	for !k.led(shard) && time.Now().Before(until) {
		time.Sleep(look)
	}
}

// majority reports whether most of the shard's replicas are on running nodes, as one of those nodes
// sees it.
func (k *checker) majority(shard int) bool {
	up := map[string]bool{}
	for _, n := range k.c.Nodes() {
		up[n.ID()] = n.Err() == nil
	}
	for _, n := range k.c.Nodes() {
		shards := n.Status().Shards
		if !up[n.ID()] || shard >= len(shards) {
			continue
		}
		here := 0
		for _, id := range shards[shard].Replicas {
			if up[id] {
				here++
			}
		}
		if 2*here > len(shards[shard].Replicas) {
			return true
		}
	}
	return false
}

// led reports whether a running node leads the shard. Without a quorum, its replicas cannot
// converge.
func (k *checker) led(shard int) bool {
	for _, m := range k.c.all() {
		if _, inside := m.look(); inside != nil {
			if leads, _ := inside.Leads(shard); leads {
				return true
			}
		}
	}
	return false
}

// level reports whether all replicas have applied the same entries.
func level(all []state) bool {
	for _, s := range all {
		if s.applied != all[0].applied {
			return false
		}
	}
	return true
}

package nodetest

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/env"
)

// A liar is a node whose replicas appear to differ from all others once the test has ended. While
// their shard has no leader, they also appear to be at another log index.
type liar struct {
	env.Inspector
	i   uint64
	end *atomic.Pointer[Cluster] // nil until the test ends
}

func (l liar) Applied(shard int) (uint64, bool) {
	index, ok := l.Inspector.Applied(shard)
	if c := l.end.Load(); c != nil && !c.checks.led(shard) {
		index += l.i << 32
	}
	return index, ok
}

func (l liar) Hash(shard int) (uint64, bool) {
	hash, ok := l.Inspector.Hash(shard)
	if l.end.Load() != nil {
		hash += l.i
	}
	return hash, ok
}

// Replicas are compared at the end even if the test ended with the owner's crash. The shard is
// given time to elect a new leader.
func TestChecker_States_OwnerCrashedLast(t *testing.T) {
	r := &recorder{TB: t, own: true}
	synctest.Test(t, func(*testing.T) {
		var end atomic.Pointer[Cluster]
		c := New(r, 3, &Options{Env: func(i int, e *env.Env) {
			inspect := e.Inspect
			e.Inspect = func(in env.Inspector) { inspect(liar{in, uint64(i), &end}) }
		}})
		c.AwaitReady()
		c.Kill(c.AwaitOwner(1))
		end.Store(c)
		r.end()
		synctest.Wait()
	})
	r.saw(t, "the replicas of shard 1 on nodes")
}

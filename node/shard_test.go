package node

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A view created before the node has joined rejects a guard of another shard after the join. Guards
// of two different shards are rejected at once.
func TestShard_Guarded_BeforeTheNodeHasJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap, c.Shards = 1, 2 })
		awaitReady(t, other)
		cl := other.cluster.Load()
		guard := func(shard int) Hold {
			o, ok := other.ShardAt(shard).Owned()
			if !ok {
				t.Fatalf("shard %d is not owned", shard)
			}
			return o
		}
		n := &Node{bootstrapped: make(chan struct{})}
		key := 0
		for topology.ShardOf(strconv.Itoa(key), cl.UserShards()) != 1 {
			key++
		}
		s := n.Shard(strconv.Itoa(key))
		right, wrong, both := s.Guarded(guard(1)).Guarded(guard(1)), s.Guarded(guard(2)), s.Guarded(guard(1)).Guarded(guard(2))
		if right.err != nil || wrong.err != nil || !errors.Is(both.err, ErrInvalid) {
			t.Errorf("before: got %v, %v and %v, want the last one to be invalid", right.err, wrong.err, both.err)
		}
		n.cluster.Store(cl)
		close(n.bootstrapped)
		if g, err := right.resolve(t.Context()); err != nil || g != cl.parts[1] {
			t.Errorf("a guard of the key's shard: %v", err)
		}
		if _, err := wrong.resolve(t.Context()); !errors.Is(err, ErrInvalid) {
			t.Errorf("a guard of another shard: got %v, want ErrInvalid", err)
		}
	})
}

//go:build integration

package sick_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node crashes at each disk write or sync in turn, including during snapshots and log compaction.
// Acknowledged writes survive and all replicas agree. The cluster's invariant checks verify that no
// replica votes or grants wrongly.
//
// See https://github.com/etcd-io/etcd/issues/13766.
func TestCrash_AtAnyWrite(t *testing.T) {
	for _, seed := range harness.Seeds(1, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			crashAtAnyWrite(t, seed, harness.Scale(harness.UnderRace(150, 40), 500), powerCut, &putWork{})
		})
	}
}

// A node crashes at each disk write while only locks change, which are written behind. The locks
// stay held as before, and tokens keep rising.
//
// See https://github.com/etcd-io/etcd/issues/13766.
func TestCrash_AtAnyWrite_Locks(t *testing.T) {
	for _, seed := range harness.Seeds(1, 10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			crashAtAnyWrite(t, seed, harness.Scale(harness.UnderRace(50, 20), 500), powerCut, &lockWork{})
		})
	}
}

// The disk fills up at each write or sync in turn. The node stops with that cause, and has every
// acknowledged write when it restarts with free space.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestDisk_FullAtAnyWrite(t *testing.T) {
	for _, seed := range harness.Seeds(1, 4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			crashAtAnyWrite(t, seed, harness.Scale(harness.UnderRace(40, 10), 250), diskFillsUp, &putWork{})
		})
	}
}

// A mishap is a fault that hits node i at one of its writes.
type mishap struct {
	strike func(c *nodetest.Cluster, i int)
	repair func(t *testing.T, c *nodetest.Cluster, i int) // leaves it down, and ready for a start
}

var (
	powerCut    = mishap{(*nodetest.Cluster).Kill, func(*testing.T, *nodetest.Cluster, int) {}}
	diskFillsUp = mishap{
		func(c *nodetest.Cluster, i int) { c.Disk(i).Fail(syscall.ENOSPC) },
		func(t *testing.T, c *nodetest.Cluster, i int) {
			c.Await("the node to fail", func() bool { return c.Node(i).Err() != nil })
			harness.WantErr(t, "node", c.Node(i).Err(), syscall.ENOSPC)
			c.Kill(i)
			c.Disk(i).Heal()
		},
	}
)

// A node crashes at each write while it receives a snapshot. That includes the moment after the
// snapshot is recorded, when the state may legitimately be behind it.
//
// See https://github.com/lni/dragonboat/issues/156.
func TestCrash_WhileReceivingSnapshot(t *testing.T) {
	crashing(t, powerCut, func(t *testing.T, c *nodetest.Cluster, left *[3]atomic.Int64) {
		work := &putWork{}
		for point := 1; point <= 55; point += harness.UnderRace(1, 7) { // it has the state after about 40
			owner := c.AwaitOwner(1)
			victim, s := harness.Others(c, owner)[0], c.Node(owner).ShardAt(1)
			c.Close(victim)
			for range 25 {
				work.step(t, s)
			}
			c.Isolate(victim)
			c.Restart(victim)
			time.Sleep(100 * time.Millisecond) // its start has written all
			left[victim].Store(int64(point))
			c.Heal()
			for left[victim].Load() > 0 {
				time.Sleep(time.Second)
				work.step(t, s)
			}
			restartAndCheck(t, c, victim, work)
		}
	})
}

// crashWork is the workload that runs until a node crashes, and the check that follows its restart.
type crashWork interface {
	step(t *testing.T, s *node.Shard)
	check(t *testing.T, c *nodetest.Cluster, victim int)
}

// putWork keeps overwriting a few records with new values.
type putWork struct {
	written int
	model   [20]node.Record
}

func (p *putWork) step(t *testing.T, s *node.Shard) {
	k, value := p.written%len(p.model), fmt.Sprint(p.written)
	key := fmt.Sprint("k", k)
	p.model[k] = node.Record{Key: key, Value: []byte(value), Mod: harness.MustPut(t, s, key, value), Version: p.model[k].Version + 1}
	p.written++
}

// check reads the victim's own replica once it has caught up.
func (p *putWork) check(t *testing.T, c *nodetest.Cluster, victim int) {
	applied := func(i int) uint64 { return c.Node(i).Status().Shards[1].Applied }
	all := applied(c.AwaitOwner(1))
	c.Await("the replica to catch up", func() bool { return applied(victim) >= all })
	s := c.Node(victim).ShardAt(1).Stale(math.MaxInt64)
	for _, want := range p.model[:min(p.written, len(p.model))] {
		got, err := s.Get(harness.Within(t, 30*time.Second), want.Key)
		if err != nil || !bytes.Equal(got.Value, want.Value) || got.Mod != want.Mod || got.Version != want.Version {
			t.Fatalf("node %d: got %+v, %v, want %+v", victim, got, err, want)
		}
	}
}

// lockWork keeps taking new locks, and holds the last three until the crash is over.
type lockWork struct {
	held []*node.Lock
	last node.Token
	next int // names the next one
}

func (w *lockWork) step(t *testing.T, s *node.Shard) {
	l := harness.MustLock(t, s, fmt.Sprint(w.next))
	if l.Token() <= w.last {
		t.Fatalf("got token %d after %d", l.Token(), w.last)
	}
	w.held, w.last, w.next = append(w.held, l), l.Token(), w.next+1
	w.keep(t, 3)
}

func (w *lockWork) keep(t *testing.T, n int) {
	for ; len(w.held) > n; w.held = w.held[1:] {
		harness.WantErr(t, "unlock", w.held[0].Unlock(t.Context()), nil)
	}
}

func (w *lockWork) check(t *testing.T, c *nodetest.Cluster, victim int) {
	for i := range w.held {
		_, err := c.Node(victim).ShardAt(1).TryLock(t.Context(), fmt.Sprint(w.next-1-i), nil)
		harness.WantErr(t, "lock that another holds", err, node.ErrHeld)
	}
	w.keep(t, 0)
}

// crashing runs f with three nodes that have short logs. Each write or sync, to the database or to
// dragonboat's files, decrements the node's counter in left. The mishap strikes at zero.
func crashing(t *testing.T, m mishap, f func(t *testing.T, c *nodetest.Cluster, left *[3]atomic.Int64)) {
	var c *nodetest.Cluster
	var left [3]atomic.Int64
	ttl := harness.SessionTTL(20 * time.Second) // one takeover in a thousand takes over 3.3 s, which is all that is sure to be left of 5
	o := &nodetest.Options{Config: ttl, Env: func(i int, e *env.Env) {
		harness.ShortLogs(i, e)
		write := eachWrite(func() {
			if left[i].Add(-1) == 0 {
				m.strike(c, i)
			}
		})
		e.RaftFS = raftvfs.Wrap(e.RaftFS, write)
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				write()
			}
			return nil
		}))
	}}
	harness.Run(t, 3, o, func(t *testing.T, cluster *nodetest.Cluster) {
		c = cluster
		f(t, c, &left)
	})
}

// eachWrite is called before each write and sync of a dragonboat file.
type eachWrite func()

func (f eachWrite) MaybeError(op raftvfs.Op) error {
	if op != raftvfs.OpRead {
		f()
	}
	return nil
}

// restartAndCheck restarts a crashed node and checks its data.
func restartAndCheck(t *testing.T, c *nodetest.Cluster, victim int, work crashWork) {
	t.Helper()
	c.Restart(victim)
	c.AwaitReady()
	if err := c.Node(victim).Err(); err != nil {
		t.Fatalf("node %d after its crash: %v", victim, err)
	}
	work.check(t, c, victim)
}

// crashAtAnyWrite crashes nodes of one cluster, one at a time, the given number of times.
func crashAtAnyWrite(t *testing.T, seed uint64, crashes int, m mishap, work crashWork) {
	crashing(t, m, func(t *testing.T, c *nodetest.Cluster, left *[3]atomic.Int64) {
		rng := rand.New(rand.NewPCG(95, seed))
		for range crashes {
			victim := rng.IntN(3)
			left[victim].Store(int64(rng.IntN(60)) + 1)
			for left[victim].Load() > 0 {
				work.step(t, c.Node((victim+1)%3).ShardAt(1))
			}
			m.repair(t, c, victim)
			restartAndCheck(t, c, victim, work)
			time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
		}
	})
}

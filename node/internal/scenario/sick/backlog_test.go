//go:build integration

package sick_test

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// slowCompactions is a file system on which compactions write 4 MiB a second.
type slowCompactions struct{ vfs.FS }

func (s slowCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := s.FS.Create(name, category)
	if err != nil || category != "pebble-compaction" {
		return f, err
	}
	return slowTable{f}, nil
}

type slowTable struct{ vfs.File }

func (s slowTable) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second / (4 << 20))
	return s.File.Write(b)
}

// Writes that outrun the compactions are slowed down, and the store never blocks. The rate returns afterwards.
func TestDisk_CompactionBacklog(t *testing.T) {
	const shards, calm = 8, 100 * time.Millisecond
	o := &nodetest.Options{Shards: shards, Env: func(_ int, e *env.Env) { e.FS = slowCompactions{e.FS} }}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		n, value := c.Node(0), make([]byte, 512<<10)
		rand.Read(value)
		writeLarge := func() time.Duration {
			began := time.Now()
			for shard := 2; shard <= shards; shard++ {
				harness.MustPut(t, n.ShardAt(shard), "large", string(value))
				synctest.Wait() // On one processor, writes that take no time could starve the flushes.
			}
			return time.Since(began)
		}
		writeLarge()
		var slowest time.Duration
		for range 40 {
			slowest = max(slowest, writeLarge())
			_, err := n.ShardAt(1).Put(harness.Within(t, calm), "small", nil, nil)
			harness.WantErr(t, "a bystander's write", err, nil)
		}
		if slowest < calm || slowest > 3*time.Second {
			t.Errorf("the slowest round of large writes took %v, want a gradual slowdown", slowest)
		}
		wantPromptReleases(t, n, shards, value)
		time.Sleep(3 * time.Minute)
		if took := writeLarge(); took >= calm {
			t.Errorf("after the compactions, a round took %v", took)
		}
		if lapsed := n.Stats().OwnershipsLapsed; lapsed > 0 {
			t.Errorf("%d leases expired", lapsed)
		}
	})
}

// wantPromptReleases checks that releases and a job's result pass a slowed write to their shard.
func wantPromptReleases(t *testing.T, n *node.Node, shards int, large []byte) {
	s := n.ShardAt(shards)
	lock := harness.MustLock(t, s, "shared session")
	dedicated, err := s.Lock(t.Context(), "own session", &node.LockOptions{TTL: time.Minute})
	harness.WantErr(t, "the lock with a TTL", err, nil)
	var writers sync.WaitGroup
	var began time.Time
	_, err = s.RunOnce(t.Context(), "job", nil, func(context.Context, *node.Run) ([]byte, error) {
		for shard := 1; shard <= shards; shard++ {
			writers.Go(func() { // stops after its write
				_, err := n.ShardAt(shard).Put(t.Context(), "large", large, nil)
				harness.WantErr(t, "a slowed write", err, nil)
			})
			time.Sleep(time.Millisecond)
		}
		began = time.Now()
		return nil, nil
	})
	harness.WantErr(t, "the job", err, nil)
	harness.WantErr(t, "Unlock", lock.Unlock(t.Context()), nil)
	harness.WantErr(t, "Unlock with a TTL", dedicated.Unlock(t.Context()), nil)
	released := time.Since(began)
	writers.Wait()
	if written := time.Since(began); released >= written/4 {
		t.Errorf("the releases took %v, and the slowed writes %v", released, written)
	}
}

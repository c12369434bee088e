//go:build integration

package records_test

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Large records that expire together, as they do under a new owner, are all deleted, although one
// operation deletes at most 4 MiB.
func TestPut_TTLOfLargeRecords(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node(harness.Others(c, owner)[0]).ShardAt(1)
		value := make([]byte, 512<<10)
		var writers sync.WaitGroup
		n := harness.UnderRace(12, 3)
		for k := range n {
			writers.Go(func() { // stops when it is written
				if _, err := s.Put(harness.Within(t, 30*time.Second), fmt.Sprintf("k%02d", k), value, &node.PutOptions{TTL: 20 * time.Second}); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		c.Kill(owner)
		time.Sleep(19 * time.Second)
		if keys, _ := keysOf(t, s, "k", &node.ListOptions{KeysOnly: true}); len(keys) != n {
			t.Errorf("after 19 s: %d records, want %d", len(keys), n)
		}
		time.Sleep(9 * time.Second) // a failover takes up to 6 s after a split vote, and its time may not count
		if keys, _ := keysOf(t, s, "k", &node.ListOptions{KeysOnly: true}); len(keys) != 0 {
			t.Errorf("after 28 s: %d records are left of %d that had a TTL of 20 s", len(keys), n)
		}
	})
}

// The owner answers a Stale listing at a revision that the local replica has not reached.
func TestShard_Stale_ListOfARevisionAhead(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(i).ShardAt(1).Stale(time.Minute)
		harness.MustPut(t, s, "k", "1")
		if _, err := s.Get(t.Context(), "k"); err != nil { // the replica is known to be fresh
			t.Fatal(err)
		}
		for _, k := range harness.Others(c, i) { // only Raft's messages are late: the answer to the write overtakes them
			c.PartitionOneWay(k, i)
		}
		rev := harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "2")
		time.AfterFunc(500*time.Millisecond, c.Heal)
		l, err := s.List(harness.Within(t, 20*time.Second), "k", &node.ListOptions{At: rev})
		if err != nil {
			t.Fatalf("at revision %d: %v", rev, err)
		}
		for r, err := range l.All() {
			if err != nil || string(r.Value) != "2" {
				t.Errorf("at revision %d: got %q, %v, want 2", rev, r.Value, err)
			}
		}
		_, err = s.List(harness.Within(t, 20*time.Second), "k", &node.ListOptions{At: rev + 100})
		harness.WantErr(t, "beyond the shard's revision", err, node.ErrInvalid)
	})
}

// If another read refreshes the replica during a stale read, the first read is not credited with
// that freshness.
func TestShard_Stale_OvertakenByARefresh(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(harness.Others(c, c.AwaitOwner(1))[0])
		harness.Inspect(n).Refresh(1)
		time.Sleep(time.Minute)
		reads := 0
		ok := harness.Inspect(n).ReadStale(1, time.Second, func() {
			reads++
			if reads == 1 { // this one has what it read a minute ago
				harness.Inspect(n).Refresh(1)
			}
		})
		if !ok || reads != 2 {
			t.Errorf("got %v after %d reads, want a second one", ok, reads)
		}
	})
}

// After a majority has lost its disks, the survivor can still read records and completed jobs, also
// after a restart.
func TestShard_Stale_WithoutAMajority(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		harness.MustRun(t, s, "job", nil)
		harness.MustPut(t, s, "k", "v")
		time.Sleep(5 * time.Second) // all replicas have it
		c.Kill(1)
		c.Kill(2)
		c.Close(0)
		c.Restart(0)
		s = c.Node(0).ShardAt(1)
		_, err := s.Stale(time.Hour).Get(harness.Within(t, 5*time.Second), "k")
		harness.WantErr(t, "get from a replica of unknown age", err, node.ErrNoQuorum)
		s = s.Stale(math.MaxInt64)
		if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("get: got %q, %v, want v", r.Value, err)
		}
		if keys, _ := keysOf(t, s, "", nil); !slices.Equal(keys, []string{"k"}) {
			t.Errorf("list: got %q, want k", keys)
		}
		if j := harness.JobsOf(t, s, "")["job"]; j.State != node.JobDone || string(j.Result) != "of job" {
			t.Errorf("jobs: got %+v, want that it is done", j)
		}
	})
}

// Many large records with the same TTL are all deleted soon after it.
func TestPut_TTLOfManyLargeRecords(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		for k := range harness.UnderRace(24, 6) {
			if _, err := s.Put(t.Context(), fmt.Sprintf("k%02d", k), make([]byte, 512<<10), &node.PutOptions{TTL: 10 * time.Second}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(11 * time.Second)
		if keys, _ := keysOf(t, s, "k", &node.ListOptions{KeysOnly: true}); len(keys) != 0 {
			t.Errorf("a second after their TTL %d records are left", len(keys))
		}
	})
}

// Records expire on time although there are more than fit in one entry, and the shard is handed
// over more often than every quarter of the TTL.
func TestPut_TTLOfManyHandedOver(t *testing.T) {
	const ttl = 40 * time.Second
	count := harness.UnderRace(5000, 500)
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		var puts []node.Op
		for k := range count {
			puts = append(puts, node.PutOp(fmt.Sprint("k", k), nil, &node.PutOptions{TTL: ttl}))
		}
		for some := range slices.Chunk(puts, 100) {
			if _, err := s.Txn(harness.Within(t, 30*time.Second), node.Txn{Then: some}); err != nil {
				t.Fatal(err)
			}
		}
		for range 7 {
			time.Sleep(8 * time.Second)
			i := c.AwaitOwner(1)
			harness.Inspect(c.Node(i)).HandOver(1, c.Node((i+1)%3).ID())
		}
		time.Sleep(4 * time.Second)
		if keys, _ := keysOf(t, s, "k", &node.ListOptions{KeysOnly: true}); len(keys) != 0 {
			t.Errorf("after 60 s: %d records are left of %d that had a TTL of %v", len(keys), count, ttl)
		}
	})
}

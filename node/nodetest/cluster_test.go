package nodetest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// A cluster of three bootstraps, elects an owner, and keeps working when the owner is killed.
func TestCluster_Kill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitReady()
		began := time.Now()
		old := c.AwaitOwner(1)
		if _, err := c.Node(old).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatalf("put: %v", err)
		}
		c.Kill(old)
		next := (old + 1) % 3
		r, err := c.Node(next).ShardAt(1).Get(t.Context(), "k")
		if err != nil || string(r.Value) != "v" {
			t.Fatalf("get after the owner was killed: got %q, %v, want v", r.Value, err)
		}
		t.Logf("took %v", time.Since(began))
		c.Restart(old)
		c.AwaitReady()
	})
}

// Two clusters can share a bubble. The goroutines of the running cluster do not count as leaks of
// the other.
func TestNew_TwoClusters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for range 2 {
			c := nodetest.New(t, 1, nil)
			c.AwaitReady()
			put(t, c, 0, "k", "v")
		}
	})
}

// A failed Own callback runs again under the same ownership, and may track that ownership again.
func TestCluster_Track_SameAgain(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		o, ok := c.Node(c.AwaitOwner(1)).ShardAt(1).Owned()
		if !ok {
			t.Fatal("the owner owns nothing")
		}
		c.Track("billing", o)
		c.Track("billing", o)
	})
}

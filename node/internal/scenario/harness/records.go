package harness

import (
	"bytes"
	"fmt"
	"iter"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// MustPut writes a record, or fails the test.
func MustPut(t *testing.T, s *node.Shard, key, value string) node.Revision {
	t.Helper()
	rev, err := s.Put(Within(t, 30*time.Second), key, []byte(value), nil)
	if err != nil {
		t.Fatalf("put %q: %v", key, err)
	}
	return rev
}

// Has reports whether the record can be read.
func Has(t *testing.T, s *node.Shard, key string) bool {
	_, err := s.Get(t.Context(), key)
	return err == nil
}

// Fill concurrently writes n records of 4 KiB.
func Fill(t *testing.T, s *node.Shard, n int) {
	t.Helper()
	value := bytes.Repeat([]byte("v"), 4<<10)
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() { // stops when its part is written
			for i := w; i < n; i += 4 {
				if _, err := s.Put(Within(t, 30*time.Second), fmt.Sprintf("k%d", i), value, nil); err != nil {
					t.Errorf("put: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// PutMany writes n records with the keys k00000, k00001 and so on.
func PutMany(t *testing.T, s *node.Shard, n int, value string) {
	t.Helper()
	var ops []node.Op
	for k := range n {
		ops = append(ops, node.PutOp(fmt.Sprintf("k%05d", k), []byte(value), nil))
		if len(ops) == 125 || k == n-1 {
			if _, err := s.Txn(Within(t, 30*time.Second), node.Txn{Then: ops}); err != nil {
				t.Fatal(err)
			}
			ops = nil
		}
	}
}

// WantValues checks through node i that the keys k0 to k(n-1) have their number as value.
func WantValues(t *testing.T, c *nodetest.Cluster, i, n int) {
	t.Helper()
	for k := range n {
		r, err := c.Node(i).ShardAt(1).Get(Within(t, 30*time.Second), fmt.Sprintf("k%d", k))
		if err != nil || string(r.Value) != fmt.Sprint(k) {
			t.Errorf("get k%d at node %d: got %q, %v, want %d", k, i, r.Value, err, k)
		}
	}
}

// FirstErr returns the error that ends a watch. If anything follows it, FirstErr reports that
// instead.
func FirstErr(events iter.Seq2[node.Event, error]) (first error) {
	for e, err := range events {
		if first != nil {
			return fmt.Errorf("%+v and %w came after %w", e, err, first)
		}
		first = err
	}
	return first
}

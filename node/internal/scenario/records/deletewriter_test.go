//go:build integration

package records_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A deletion ends although a writer appends 400 records a second, and spares the library's records.
func TestShard_DeletePrefix_BesideWriter(t *testing.T) {
	for prefix, table := range map[string]string{"": "log/", "o": "orders/", "oarlock": "oarlocks/"} {
		t.Run("Prefix="+prefix, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) { checkDeletionBesideWriter(t, c, prefix, table) })
		})
	}
}

func checkDeletionBesideWriter(t *testing.T, c *nodetest.Cluster, prefix, table string) {
	const batches, perBatch = 50, 40
	c.PinOwner(1, 1)
	putBatch := func(ctx context.Context, batch int) error {
		var ops []node.Op
		for i := range perBatch {
			ops = append(ops, node.PutOp(fmt.Sprintf("%s%05d/%d", table, batch, i), nil, nil))
		}
		_, err := c.Node(1).ShardAt(1).Txn(ctx, node.Txn{Then: ops})
		return err
	}
	for batch := range batches {
		harness.WantErr(t, "put", putBatch(t.Context(), batch), nil)
	}
	s := c.Node(0).ShardAt(1)
	harness.MustPut(t, s, "oarlock/x", "")
	for i := range 3 {
		c.Delay(i, (i+1)%3, 50*time.Millisecond, 0)
	}
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // Twenty round trips in virtual time.
	defer cancel()
	writers.Go(func() { // Stops with ctx.
		for batch := batches; syncx.Sleep(ctx, 100*time.Millisecond); batch++ {
			writers.Go(func() { _ = putBatch(ctx, batch) }) // The end of ctx interrupts the last writes.
		}
	})
	if deleted, _, err := s.DeletePrefix(ctx, prefix); err != nil || deleted < batches*perBatch {
		t.Errorf("got %d deletions and %v, want at least %d and no error", deleted, err, batches*perBatch)
	}
	if !harness.Has(t, s, "oarlock/x") {
		t.Error("the library's record was deleted")
	}
}

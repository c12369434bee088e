package nodetest_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A biller is the service under test. On the node that owns its shard, it bills once a second in a
// database that checks tokens.
type biller struct {
	mu    sync.Mutex // guards bills
	bills int
}

func (b *biller) run(ctx context.Context, o node.Ownership, db *nodetest.Resource) error {
	for ctx.Err() == nil {
		if err := db.Write(o.Token(), "billed"); err != nil {
			return err
		}
		b.mu.Lock()
		b.bills++
		b.mu.Unlock()
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
	return nil
}

// This test shows how to test a service: billing continues after its node is killed, and no former
// owner writes late. Meanwhile the cluster checks its own invariants.
func TestExample_OwnService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitSettled()
		db, b := c.Resource(), &biller{}
		for _, n := range c.Nodes() {
			go func() { // stops when the node is closed
				_ = n.Own(context.Background(), nil, func(ctx context.Context, o node.Ownership) error {
					return b.run(ctx, o, db)
				})
			}()
		}
		time.Sleep(10 * time.Second)
		c.Kill(c.AwaitOwner(1))
		before, _ := db.Counts()
		time.Sleep(20 * time.Second)
		after, refused := db.Counts()
		if after-before < 5 {
			t.Errorf("billed %d times in 20 s after a kill, want at least 5", after-before)
		}
		if refused > 0 {
			t.Errorf("%d bills of a former owner came late", refused)
		}
	})
}

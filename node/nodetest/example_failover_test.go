package nodetest_test

import (
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/nodetest"
)

// An acknowledged write survives the crash of the shard's owner.
func Example() {
	// A cluster needs a *testing.T. To run testFailover, copy it into a test file as TestFailover.
}

func testFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitSettled()
		owner := c.AwaitOwner(1)
		shard := c.Node((owner + 1) % 3).ShardAt(1)
		if _, err := shard.Put(t.Context(), "mode", []byte("normal"), nil); err != nil {
			t.Fatal(err)
		}

		c.Kill(owner)

		record, err := shard.Get(t.Context(), "mode")
		if err != nil || string(record.Value) != "normal" {
			t.Errorf("got %q, %v after the crash, want normal", record.Value, err)
		}
	})
}

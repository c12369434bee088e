//go:build integration

package records_test

import (
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A value on which Decode, Validate or Encode panics is a bad value. It does not end the processes
// that read it.
func TestTyped_PanicIsBadValue(t *testing.T) {
	explode := func(v, on string) {
		if v == on {
			panic("cannot " + v)
		}
	}
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, s := t.Context(), c.Node(0).ShardAt(1)
		typed := node.Typed[string]{
			Shard:    s,
			Encode:   func(v string) ([]byte, error) { explode(v, "encode"); return []byte(v), nil },
			Decode:   func(b []byte) (string, error) { explode(string(b), "decode"); return string(b), nil },
			Validate: func(v string) error { explode(v, "validate"); return nil },
		}
		live, err := typed.Live(ctx, "k", "initial")
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range []string{"decode", "validate"} {
			harness.MustPut(t, s, "k", "before "+bad)
			time.Sleep(time.Second)
			if live.Err() != nil {
				t.Errorf("live after a good value: got %v", live.Err())
			}
			at := harness.MustPut(t, s, "k", bad)
			time.Sleep(time.Second)
			harness.WantErr(t, "live", live.Err(), node.ErrBadValue)
			if got := live.Load(); got != "before "+bad || !strings.Contains(live.Err().Error(), "cannot "+bad) {
				t.Errorf("live: got %q and %v, want the last good value and the panic's text", got, live.Err())
			}
			_, _, err := typed.Get(ctx, "k")
			harness.WantErr(t, "get", err, node.ErrBadValue)
			for e := range typed.Watch(ctx, "k", &node.WatchOptions{From: at}) {
				harness.WantErr(t, "watch", e.Err, node.ErrBadValue)
				break
			}
		}
		for _, bad := range []string{"encode", "validate"} {
			_, err := typed.Put(ctx, "k", bad, nil)
			harness.WantErr(t, "put", err, node.ErrBadValue)
		}
	})
}

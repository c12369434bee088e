package pool

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
)

// Drain returns only after a worker's partitions have moved. They keep running until there is room.
func TestPool_Drain(t *testing.T) {
	withFleet(t, 1, 2, func(t *testing.T, f *fleet) {
		f.work(1, 8, nil, nil)
		f.work(0, 8, &OwnOptions{Max: 5}, nil)
		f.awaitCounts(8, 4, 4)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := f.Node(1).Drain(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `3 partitions of pool "p": no other worker has room`) {
			t.Errorf("got %v, want the partitions that are left", err)
		}
		f.awaitCounts(8, 3, 5)
		f.work(2, 8, nil, nil)
		if err := f.Node(0).DrainNode(t.Context(), f.Node(1).ID()); err != nil {
			t.Fatal(err)
		}
		plan, drained := f.plan(), f.Node(1).ID()
		if plan.Planner == drained || slices.ContainsFunc(plan.Partitions, func(a Assignment) bool { return a.Holder == drained }) {
			t.Errorf("got %+v, want nothing on %s", plan, drained)
		}
		f.awaitCounts(8, 4, 4)
	})
}

// Open waits for a quorum for longer than RequestTimeout, until its context ends.
func TestOpen_WaitsForQuorum(t *testing.T) {
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		f.Isolate(0)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(10100*time.Millisecond, cancel)
		if _, err := Open(ctx, f.Node(1), "p", 2); !errors.Is(err, context.Canceled) || !errors.Is(err, node.ErrNoQuorum) {
			t.Errorf("got %v, want ErrNoQuorum and the context's error", err)
		}
		time.AfterFunc(25*time.Second, f.Heal)
		f.open(1, 2)
	})
}

// A fault counts against a worker only if most workers do not share it.
func TestView_Tiers(t *testing.T) {
	v := &view{workers: map[string]registration{"a": {}, "b": {}, "c": {}}}
	for want, members := range map[string][]node.Member{
		"map[a:1]":     {{ID: "a", Unfit: node.UnfitRestarts}, {ID: "other", Unfit: node.UnfitRestarts}},
		"map[]":        {{ID: "a", Unfit: node.UnfitRestarts}, {ID: "b", Unfit: node.UnfitRestarts}},
		"map[a:1 b:1]": {{ID: "a", Unfit: node.UnfitRestarts}, {ID: "b", Unfit: node.UnfitNetwork}},
		"map[a:2 b:1]": {{ID: "a", Draining: true}, {ID: "b", Unfit: node.UnfitNetwork}},
	} {
		if got := fmt.Sprint(v.tiers(slices.Values(members))); got != want {
			t.Errorf("%+v: got %s, want %s", members, got, want)
		}
	}
}

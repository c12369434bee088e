//go:build integration

package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

// Each rule for calls has a history that breaks it.
func TestChecks_Calls(t *testing.T) {
	const held = "calls under a hold"
	request := &history.Event{Kind: history.Call, ID: 1, Name: "a", Start: 10}
	run := func(name string, token uint64, o history.Outcome) *history.Event {
		return &history.Event{Kind: history.Handled, Stream: 1, Name: name, Token: token, Start: 20, End: 20, Outcome: o}
	}
	other := func(node int, token uint64, at time.Duration, o history.Outcome) *history.Event {
		return &history.Event{Kind: history.Handled, Node: node, Name: "a", Token: token, Start: at, End: at, Outcome: o}
	}
	valid := run("a", 5, history.OK)
	for name, c := range map[string]struct {
		h    history.Events
		want string
	}{
		"Valid":             {history.Events{valid, other(1, 4, 5, history.OK)}, ""},
		"Twice":             {history.Events{valid, valid}, "one delivery"},
		"NoHold":            {history.Events{run("a", 0, history.Failed)}, held},
		"OtherKey":          {history.Events{run("b", 5, history.OK)}, held},
		"LostMeanwhile":     {history.Events{run("a", 5, history.Failed), other(1, 6, 15, history.OK)}, ""},
		"LostBefore":        {history.Events{valid, other(0, 5, 5, history.Failed)}, held},
		"ReplacedBefore":    {history.Events{valid, other(1, 6, 5, history.OK)}, held},
		"BadClock":          {history.Events{valid, other(1, 6, 5, history.OK), {Kind: history.BadClock, End: 30}}, ""},
		"AnotherNodesToken": {history.Events{valid, other(1, 5, 25, history.OK)}, held},
	} {
		t.Run(name, func(t *testing.T) { wantViolation(t, append(c.h, request), c.want) })
	}
}

func noWork(context.Context, string, node.Hold) {}

// lostCallReply breaks the caller's connection while the handler runs.
func lostCallReply(v *virtualCluster) {
	v.must(v.client(0).HandleCalls(v.c.Node(0), func(context.Context, string, node.Hold) { time.Sleep(100 * time.Millisecond) }))
	time.AfterFunc(50*time.Millisecond, func() { v.c.Reject(0, 1); v.c.Heal() })
	if err := v.client(1).Call(v.t.Context(), v.c.Node(1), 0); !errors.Is(err, node.ErrUnknown) {
		v.t.Errorf("got %v, want an unknown outcome", err)
	}
	time.Sleep(time.Second)
}

// deposedCallee calls every key on a node that holds a shard and a partition. It calls again there
// once the node is partitioned and has successors.
func deposedCallee(v *virtualCluster) {
	ctx, pools := v.t.Context(), make([]*pool.Pool, 2)
	for i := range pools {
		p, err := pool.Open(ctx, v.c.Node(i), workload.CallPool, workload.CallPartitions)
		v.must(err)
		v.t.Cleanup(func() { p.Close() })
		v.must(errors.Join(v.client(i).HandleCalls(p, noWork), v.client(i).HandleCalls(v.c.Node(i), noWork)))
		pools[i] = p
	}
	callPool := func(i int) {
		for key := range workload.CallKeys {
			v.c.Await("a successful call", func() bool { return v.client(i).Call(ctx, pools[i], key) == nil })
		}
	}
	time.Sleep(3 * time.Second) // until each worker has a partition
	callPool(0)
	v.must(v.client(0).Call(ctx, v.c.Node(0), 0))
	v.c.Isolate(0)
	for range 30 { // Some of these calls begin just after the lease has ended.
		v.tasks.Go(func() { v.client(0).Call(ctx, v.c.Node(0), 0) }) // stops at the call's timeout
		time.Sleep(50 * time.Millisecond)
	}
	v.awaitSuccessor(0)
	callPool(1)
	time.Sleep(time.Millisecond) // The check needs calls that begin strictly later.
	for key := range workload.CallKeys {
		v.tasks.Go(func() { v.client(0).Call(ctx, pools[0], key) }) // stops at the call's timeout
	}
	v.client(0).Call(ctx, v.c.Node(0), 0)
}

// slowCall shuts the owner down while a handler runs. The hand-over must wait for the handler.
func slowCall(v *virtualCluster) {
	const length = 2 * time.Second
	c := v.client(0)
	v.must(c.HandleCalls(c.N, func(_ context.Context, name string, h node.Hold) {
		reserve(c, name, h, c.Now(), length)
		time.Sleep(length)
	}))
	done := make(chan error, 1)
	v.tasks.Go(func() { done <- v.client(1).Call(v.t.Context(), v.c.Node(1), 0) }) // stops with the call
	time.Sleep(100 * time.Millisecond)
	v.c.UnpinOwner(1)
	v.Shutdown(0)
	v.awaitSuccessor(0)
	v.must(<-done)
}

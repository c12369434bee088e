package main

import (
	"context"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/sweep"
)

// runLoop slowly visits the keys in the request's value, and counts the visits in a record for each key. The
// rounds are ten years apart.
func runLoop(n *node.Node, q protocol.Request) error {
	l := sweep.Loop{Name: q.Key, Every: 3650 * 24 * time.Hour, Concurrency: 1}
	l.Keys = func(context.Context) ([]string, error) { return strings.Fields(q.Value), nil }
	l.Do = func(ctx context.Context, p sweep.Part, key string) error {
		time.Sleep(50 * time.Millisecond)
		_, err := p.Shard().Guarded(p).Add(ctx, key, 1)
		return err
	}
	background(q, func(ctx context.Context) error { return l.Run(ctx, n) })
	return nil
}

//go:build !release0.1.0 && !release0.2.0 && !release0.3.0 && !release0.4.0

package main

import (
	"context"
	"log"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// tasks executes an operation on the set whose name begins the request's key.
func tasks(ctx context.Context, n *node.Node, q protocol.Request) error {
	name, _, _ := strings.Cut(q.Key, "/")
	set, err := tenants.Open(ctx, n, name)
	if err != nil {
		return err
	}
	if q.Op == "put-task" {
		return set.Put(ctx, q.Key, q.Value)
	}
	background(q, func(ctx context.Context) error {
		return tenants.Run(ctx, n, set, func(err error) { log.Fatal(err) })
	})
	return nil
}

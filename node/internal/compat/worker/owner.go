package main

import (
	"context"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// An owner keeps the first ownership that its process gets, even after that ownership has ended.
type owner struct {
	first atomic.Pointer[node.Ownership]
}

func (w *owner) do(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	if q.Op == "own" {
		background(q, func(ctx context.Context) error { return n.Own(ctx, nil, w.keep) })
		return r, nil
	}
	o := w.first.Load()
	if o == nil {
		return r, node.ErrNotHeld
	}
	if q.Op == "put-as-owner" { // The context is unrelated to the ownership, so only the view can fence the write.
		_, err = o.Shard().Put(ctx, q.Key, []byte(q.Value), nil)
	}
	return r, err
}

func (w *owner) keep(ctx context.Context, o node.Ownership) error {
	w.first.CompareAndSwap(nil, &o)
	<-ctx.Done()
	return nil
}

//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

// runOarlock owns shards and partitions until the node fails.
func (s *service) runOarlock(ctx context.Context) error {
	c := node.Config{
		Name: fmt.Sprint("node-", s.Index), Dir: s.Dir, Bind: s.Addrs[s.Index], Join: s.Addrs[:processes], Bootstrap: processes, Shards: shards,
		Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.LevelFromString(s.Level)}),
	}
	if s.Fixed {
		c.ElectionTimeout, c.OwnerLease, c.SessionTTL = time.Second, 800*time.Millisecond, sessionTTL
	}
	n, err := node.Open(ctx, c)
	if err != nil {
		return err
	}
	s.node.Store(n)
	hold := func(ctx context.Context, k kind, unit int, in *node.Shard, h node.Hold) error {
		s.hold(ctx, k, unit, func(ctx context.Context) error {
			_, err := in.Guarded(h).Put(ctx, fmt.Sprint(k, "/", unit), []byte("x"), nil)
			return err
		})
		c.Logger.Info("benchmark: a callback was cancelled", "kind", k, "unit", unit, "shard", in.ID(), "err", context.Cause(ctx))
		return nil
	}
	if s.Condition.Work == 0 {
		go func() { // Stops with the process.
			exit(n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
				return hold(ctx, shard, o.Shard().ID()-1, o.Shard(), o)
			}))
		}()
	}
	p, err := pool.Open(ctx, n, "bench", s.Condition.units())
	if err != nil {
		return err
	}
	return p.Own(ctx, nil, func(ctx context.Context, part *pool.Partition) error {
		return hold(ctx, partition, part.Index(), part.Shard(), part)
	})
}

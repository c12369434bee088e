package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
)

type step int

const (
	stepBootstrap step = iota
	stepJoin
	stepFill
	stepWrite    // begins to write in the background
	stepShutdown // answers with its duration
	stepCheck    // ends the writes, and answers with the duration of the slowest
)

const (
	fillWriters = 128
	stepTimeout = 30 * time.Minute
)

type request struct {
	Step      step
	Setting   setting
	Dir, Bind string
	Join      []string
}

// A child is one process of the cluster.
type child struct {
	ctx    context.Context
	config node.Config
	node   *node.Node

	writers    errgroup.Group
	stopWrites atomic.Bool
	slowest    []time.Duration // by shard
}

func (c *child) handle(q request) (seconds float64, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, stepTimeout)
	defer cancel()
	began := time.Now()
	switch q.Step {
	case stepBootstrap, stepJoin:
		err = c.open(ctx, q)
	case stepFill:
		err = c.fill(ctx, q.Setting)
	case stepWrite:
		err = c.node.Ready(ctx)
		c.slowest = make([]time.Duration, q.Setting.Shards)
		for s := range c.slowest {
			c.writers.Go(func() error { return c.write(s) }) // Stops at stepCheck.
		}
	case stepShutdown:
		err = c.node.Shutdown(ctx)
	case stepCheck:
		err = c.check(ctx, q.Setting)
		return slices.Max(c.slowest).Seconds(), err
	}
	return time.Since(began).Seconds(), err
}

func (c *child) open(ctx context.Context, q request) (err error) {
	c.config = node.Config{Name: q.Bind, Dir: q.Dir, Bind: q.Bind, Join: q.Join, Ephemeral: true}
	s := q.Setting
	if q.Step == stepBootstrap {
		c.config.Bootstrap, c.config.Replicas, c.config.Shards = s.Replicas, s.Replicas, s.Shards
	}
	c.node, err = node.Open(ctx, c.config)
	return err
}

func (c *child) fill(ctx context.Context, s setting) error {
	if err := c.node.Ready(ctx); err != nil {
		return err
	}
	if err := s.Age.Apply(ctx, c.node, c.config, s.Shards); err != nil {
		return err
	}
	return proc.Together(fillWriters, func(writer int) error {
		for i := writer; i < s.records(); i += fillWriters {
			value := make([]byte, s.ValueBytes)
			_, _ = rand.Read(value) // It never fails.
			if _, err := c.node.Shard(key(i)).Put(ctx, key(i), value, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *child) write(shard int) error {
	for tick := time.Tick(100 * time.Millisecond); !c.stopWrites.Load(); <-tick {
		began := time.Now()
		if _, err := c.node.ShardAt(shard+1).Put(c.ctx, "written", nil, nil); err != nil {
			return err
		}
		c.slowest[shard] = max(c.slowest[shard], time.Since(began))
	}
	return nil
}

// check ends the writes, and reads about a thousand of the records.
func (c *child) check(ctx context.Context, s setting) error {
	c.stopWrites.Store(true)
	if err := c.writers.Wait(); err != nil {
		return err
	}
	for i := 0; i < s.records(); i += 1 + s.records()/1000 {
		if _, err := c.node.Shard(key(i)).Get(ctx, key(i)); err != nil {
			return err
		}
	}
	return nil
}

func key(i int) string { return fmt.Sprint("record-", i) }

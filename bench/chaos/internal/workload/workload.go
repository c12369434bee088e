// Package workload is the load that runs inside every node's process, in real and in virtual time.
// It records what it sees and judges nothing.
//
// The package is also compiled against the previous release, so it may use only the API of that release.
package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

// callTimeout is shorter than a failover, so that faults leave calls with unknown outcomes.
const callTimeout = 2 * time.Second

// A Client is what the workloads of one process use.
type Client struct {
	*history.Recorder
	N      *node.Node
	Web    *Web
	Shards int
	// Load multiplies the rate of calls. 1 is the default of the lab.
	Load float64
	// Holds, if not nil, is shared by all clients.
	Holds *Holds
	// Only, if not empty, replaces the workloads.
	Only []func(*Client)
	// Term returns the Raft term of the local replica of a shard, or 0.
	Term func(shard int) uint64
	// Replaces is the UUID that the node had before its disk was wiped, if that has just happened.
	Replaces string
	// FailWork makes the callbacks of Steady return errors.
	FailWork atomic.Bool

	tasks []func(context.Context)
}

// All returns the workloads that run by default.
func All() []func(*Client) {
	return []func(*Client){
		membership, terms, registers, watches, owners, locks, jobs, Forwarding,
		pools, schedules, Cursors, Discovery, Calls, entities, banks, tasks, verifications,
	}
}

// Run runs all workloads until ctx ends.
func (c *Client) Run(ctx context.Context) {
	c.Record(history.Event{Kind: history.Started, Name: c.N.Addr(), Value: c.N.ID()})
	workloads := All()
	if len(c.Only) > 0 {
		workloads = c.Only
	}
	for _, declare := range workloads {
		declare(c)
	}
	var wg sync.WaitGroup
	for _, task := range c.tasks {
		wg.Go(func() { task(ctx) }) // stops with ctx
	}
	wg.Wait()
}

// Go declares a task, which must return when its context ends.
func (c *Client) Go(task func(context.Context)) { c.tasks = append(c.tasks, task) }

// Activity declares something that must make progress after every healing. The node is c.Node, or
// history.NoNode if progress on any node counts. Call the result with the time at which a
// successful round began.
func (c *Client) Activity(node int, name string) (progress func(began time.Duration)) {
	progress = func(began time.Duration) {
		c.Emit(history.Event{Kind: history.Progress, Node: node, Name: name, Start: began})
	}
	progress(0)
	return progress
}

// Loop declares an activity of this node that calls round repeatedly, with pauses of the given
// mean. The round reports whether it succeeded.
func (c *Client) Loop(name string, pause time.Duration, round func(context.Context) bool) {
	progress := c.Activity(c.Node, name)
	c.Go(func(ctx context.Context) {
		for c.Pause(ctx, pause) {
			began := c.Now()
			if round(ctx) {
				progress(began)
			}
		}
	})
}

// Pause sleeps for a random time whose mean is d divided by the load. It returns false if ctx ends.
func (c *Client) Pause(ctx context.Context, d time.Duration) bool {
	return sleep(ctx, time.Duration(float64(d)/c.Load*(0.5+rand.Float64())))
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// outcome classifies the error of a call.
func outcome(err error) history.Outcome {
	switch {
	case err == nil:
		return history.OK
	case errors.Is(err, node.ErrUnknown):
		return history.Unknown
	case errors.Is(err, node.ErrConflict), errors.Is(err, node.ErrAlreadyDone):
		return history.Conflict
	}
	return history.Failed
}

package overload

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
)

const (
	deadline = time.Second
	// maxInProgress keeps a collapsed process from taking all of the machine's memory.
	maxInProgress = 60_000
	// The normal rate has returned once each later interval has this share of its successes.
	recoveryInterval = 250 * time.Millisecond
	recoveredShare   = 0.9
)

// A tally is what happened to the calls of an order.
type tally struct {
	Started, Unknown int64 // of the first part
	Succeeded        int64 // within their deadlines, and before the first part ended
	Recovery         time.Duration
	Memory           int64
	Lost             uint64
	Bystander        []time.Duration
}

// add merges the tally of another process.
func (t *tally) add(o tally) {
	t.Started += o.Started
	t.Unknown += o.Unknown
	t.Succeeded += o.Succeeded
	t.Lost += o.Lost
	t.Recovery, t.Memory = max(t.Recovery, o.Recovery), max(t.Memory, o.Memory)
	t.Bystander = append(t.Bystander, o.Bystander...)
}

// attempt makes one call. A success after the deadline is a failure.
func attempt(op operation) error {
	// A shared parent would make all calls contend for its mutex.
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	if err := op(ctx); err != nil {
		return err
	}
	return ctx.Err()
}

// loop runs clients that each wait for a call before they make the next.
func loop(ctx context.Context, op operation, o order) tally {
	var (
		clients   sync.WaitGroup
		succeeded atomic.Int64
	)
	end := time.Now().Add(o.Length)
	for range o.Clients {
		clients.Go(func() { // Stops after its last call.
			for ctx.Err() == nil && time.Until(end) > 0 {
				if attempt(op) == nil && time.Until(end) > 0 {
					succeeded.Add(1)
				}
			}
		})
	}
	clients.Wait()
	return tally{Succeeded: succeeded.Load()}
}

// offer starts calls regardless of the earlier ones, and waits for all of them.
func offer(ctx context.Context, op operation, o order) tally {
	var (
		g                           generator
		started, succeeded, unknown atomic.Int64
	)
	firstPart, cancel := context.WithTimeout(ctx, o.Length)
	defer cancel()
	end, _ := firstPart.Deadline()
	call := func(ctx context.Context, _ time.Duration) {
		if firstPart.Err() == nil {
			started.Add(1)
		}
		if err := op(ctx); err == nil && ctx.Err() == nil && time.Until(end) > 0 {
			succeeded.Add(1)
		} else if errors.Is(err, node.ErrUnknown) {
			unknown.Add(1)
		}
	}
	g.start(o.Burst, call, 0)
	g.run(ctx, o.Rate, o.Length, call)
	failures := make([]atomic.Int64, o.AfterLength/recoveryInterval+1)
	g.skipped = func(due time.Duration) { failures[due/recoveryInterval].Add(1) }
	g.run(ctx, o.AfterRate, o.AfterLength, func(ctx context.Context, due time.Duration) {
		if op(ctx) != nil || time.Since(end) > due+deadline {
			g.skipped(due)
		}
	})
	g.calls.Wait()
	t := tally{Started: started.Load(), Succeeded: succeeded.Load(), Unknown: unknown.Load()}
	for i := range failures {
		if float64(failures[i].Load()) > (1-recoveredShare)*o.AfterRate*recoveryInterval.Seconds() {
			t.Recovery = time.Duration(i+1) * recoveryInterval
		}
	}
	return t
}

// A generator starts a goroutine for each call.
type generator struct {
	calls      sync.WaitGroup
	inProgress atomic.Int64
	skipped    func(due time.Duration) // if set, learns of the calls beyond maxInProgress
}

// An offeredCall gets its deadline, and the time since the start at which it was due.
type offeredCall func(ctx context.Context, due time.Duration)

// run starts calls at a fixed rate, and catches up after a delay.
func (g *generator) run(ctx context.Context, rate float64, length time.Duration, call offeredCall) {
	const tick = time.Millisecond
	began, started := time.Now(), 0
	for due := tick; due < length && ctx.Err() == nil; due += tick {
		time.Sleep(due - time.Since(began))
		total := int(rate * due.Seconds())
		g.start(total-started, call, due)
		started = total
	}
}

// start starts n calls, which share a context. At the highest rates, a timer for each call would make the
// generator the limit.
func (g *generator) start(n int, call offeredCall, due time.Duration) {
	if n == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	_ = cancel // The deadline releases the context.
	run := func() {
		call(ctx, due)
		g.inProgress.Add(-1)
		g.calls.Done()
	}
	for range n {
		if g.inProgress.Load() < maxInProgress {
			g.inProgress.Add(1)
			g.calls.Add(1)
			go run() // Stops soon after the deadline.
		} else if g.skipped != nil {
			g.skipped(due)
		}
	}
}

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
	end := time.Now().Add(o.Length)
	call := func(time.Duration) {
		if time.Until(end) > 0 {
			started.Add(1)
		}
		if err := attempt(op); err == nil && time.Until(end) > 0 {
			succeeded.Add(1)
		} else if errors.Is(err, node.ErrUnknown) {
			unknown.Add(1)
		}
	}
	for range o.Burst {
		g.start(call, 0)
	}
	g.run(ctx, o.Rate, o.Length, call)
	failures := make([]atomic.Int64, o.AfterLength/recoveryInterval+1)
	g.skipped = func(due time.Duration) { failures[due/recoveryInterval].Add(1) }
	g.run(ctx, o.AfterRate, o.AfterLength, func(due time.Duration) {
		if attempt(op) != nil || time.Since(end) > due+deadline {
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

// run starts calls at a fixed rate, and catches up after a delay. A call gets the time when it was due.
func (g *generator) run(ctx context.Context, rate float64, length time.Duration, call func(due time.Duration)) {
	began := time.Now()
	for n, elapsed := 0.0, time.Duration(0); elapsed < length && ctx.Err() == nil; {
		time.Sleep(time.Millisecond)
		elapsed = min(time.Since(began), length)
		for ; n < rate*elapsed.Seconds(); n++ {
			g.start(call, time.Duration(n/rate*float64(time.Second)))
		}
	}
}

func (g *generator) start(call func(time.Duration), due time.Duration) {
	if g.inProgress.Load() >= maxInProgress {
		if g.skipped != nil {
			g.skipped(due)
		}
		return
	}
	g.inProgress.Add(1)
	g.calls.Go(func() { // Stops soon after the call's deadline.
		call(due)
		g.inProgress.Add(-1)
	})
}

//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
)

// effort is how long the work for one customer takes before its charge is written.
const effort = 100 * time.Millisecond

func customer(i int) string { return fmt.Sprintf("customer-%03d", i) }

// billShard is the job. The node runs it for each shard that this process owns, and cancels ctx
// when the ownership ends. Only one job per shard runs in the whole cluster, unless a paused
// process has not yet noticed that it lost the shard. To cover that case, every write to the ledger
// carries the token.
func (w *worker) billShard(ctx context.Context, o node.Ownership) error {
	shard, token := o.Shard().ID(), o.Token()
	defer func() { w.say(report{Kind: lost, Shard: shard, Token: token, Err: cause(ctx)}) }()

	// Register the new token with the ledger before reading which customers are billed. From then
	// on the ledger rejects former owners, so the answer stays true until this job changes it.
	w.writing.Lock()
	billed, err := w.ledger.Open(shard, token)
	w.writing.Unlock()
	if err != nil {
		return err
	}
	w.say(report{Kind: owns, Shard: shard, Token: token, Billed: slices.Collect(maps.Keys(billed))})
	for {
		customers, more := w.due.get()
		for i := 1; i <= customers; i++ {
			c := customer(i)
			if !o.Contains(c) || billed[c] {
				continue
			}
			// These errors concern the whole shard: it was lost, or the ledger is broken. After an error
			// that concerns one customer, a service logs the error and continues, as the README does.
			if err := w.charge(ctx, o, c); err != nil {
				return err
			}
			billed[c] = true
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil
		}
	}
}

// charge bills one customer.
func (w *worker) charge(ctx context.Context, o node.Ownership, c string) error {
	select {
	case <-time.After(effort):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	w.writing.Lock()
	defer w.writing.Unlock()
	if err := o.Check(); err != nil {
		return err
	}
	// This is the dangerous window. The check has passed and the write comes next, but a debugger,
	// a full disk or a VM migration can pause the process here for any length of time. No library
	// can close this window. The example pauses the process at this point.
	w.window(report{Kind: isHeld, Shard: o.Shard().ID(), Token: o.Token(), Customer: c})

	shard, token := o.Shard().ID(), o.Token()
	err := w.ledger.Charge(c, shard, token)
	switch {
	case errors.Is(err, errFenced):
		w.say(report{Kind: refused, Shard: shard, Token: token, Customer: c, Err: err.Error()})
	case err == nil:
		w.say(report{Kind: charged, Shard: shard, Token: token, Customer: c})
	}
	return err
}

func cause(ctx context.Context) string {
	if err := context.Cause(ctx); err != nil {
		return err.Error()
	}
	return ""
}

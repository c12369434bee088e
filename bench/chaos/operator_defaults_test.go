//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/entity"
)

// The workloads in this file are plain code that is right only because of the library's defaults. They
// report violations directly to the test, so they are not in package workload.

// checkClockBase checks that the cluster's tokens exceed those of any cluster that was lost before it began.
func checkClockBase(t *testing.T, began time.Time, h history.Events) {
	for _, e := range h.Of(history.Hold) {
		if e.Token < uint64(began.UnixMicro()) {
			violate(t, "tokens from the clock", "%v is below the microseconds of the cluster's start", e)
			return
		}
	}
}

// interruptedWork runs jobs and a schedule whose functions return nil when their context ends. Only a
// function that did all its work may count as complete.
func interruptedWork(t *testing.T) func(*workload.Client) {
	const check, timeout = "whole completions", time.Second
	work := func(ctx context.Context) (whole bool) {
		select {
		case <-time.After(rand.N(timeout * 5 / 4)):
			return true
		case <-ctx.Done():
			return false
		}
	}
	return func(c *workload.Client) {
		c.Loop("interrupted job", 1500*time.Millisecond, func(ctx context.Context) bool {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			name := fmt.Sprint("bill ", int(c.Now()/(5*time.Second)))
			result, err := c.N.Shard(name).RunOnce(ctx, name, nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
				return fmt.Append(nil, work(ctx)), nil
			})
			complete := err == nil || errors.Is(err, node.ErrAlreadyDone)
			if complete && string(result) != "true" {
				violate(t, check, "job %q is complete, but its function was interrupted", name)
			}
			return complete
		})
		c.Go(func(ctx context.Context) {
			var whole bool // The attempts of one node run in turn.
			options := &cron.Options{Timeout: timeout, Backoff: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
			options.AfterAttempt = func(job cron.Job, err error) {
				if err == nil && !whole {
					violate(t, check, "the run for %v is complete, but its function was interrupted", job.Due)
				}
			}
			err := cron.Run(ctx, c.N, "bills", cron.Every(5*time.Second), options, func(ctx context.Context, _ cron.Job) error {
				whole = work(ctx)
				return nil
			})
			if errors.Is(err, node.ErrInvalid) { // Otherwise the process has ended.
				t.Error(err)
			}
		})
	}
}

// A customer is a stored value of which two releases have different types.
type customer[S any] interface {
	*S
	// visit changes the value. It returns the credit after raising it, or zero if the type has none.
	visit() (credit int)
}

type oldCustomer struct{ Visits int }

func (c *oldCustomer) visit() int {
	c.Visits++
	return 0
}

type newCustomer struct{ Visits, Credit int }

func (c *newCustomer) visit() int {
	c.Visits++
	c.Credit++
	return c.Credit
}

// mixedReleases lets every other process run an older release, which must not erase the newer field of
// a record or an entity.
func mixedReleases(t *testing.T) func(*workload.Client) {
	inRecord := &credit{t: t, name: "record"}
	inEntity := &credit{t: t, name: "entity"}
	return func(c *workload.Client) {
		if c.Process%2 == 0 {
			visitCustomers[oldCustomer](c, inRecord, inEntity)
		} else {
			visitCustomers[newCustomer](c, inRecord, inEntity)
		}
	}
}

func visitCustomers[S any, P customer[S]](c *workload.Client, inRecord, inEntity *credit) {
	const key = "customer"
	inRecord.watch(c, func(ctx context.Context) (credit int, err error) {
		_, err = node.Typed[S]{Shard: c.N.Shard(key)}.Update(ctx, key, func(value S, _ bool) (S, error) {
			credit = P(&value).visit()
			return value, nil
		})
		return credit, err
	})

	var opened atomic.Pointer[entity.Operation[int, int]]
	c.Go(func(ctx context.Context) {
		for c.Pause(ctx, 100*time.Millisecond) {
			kind, err := entity.Open[S](ctx, c.N, "customers", nil)
			if err != nil {
				continue // A lasting failure shows as a lack of progress.
			}
			opened.Store(entity.Define(kind, "visit", func(_ context.Context, e *entity.Entity[S], _ int) (int, error) {
				return P(&e.State).visit(), nil
			}))
			_ = kind.Serve(ctx) // ends with ctx or the node
			return
		}
	})
	inEntity.watch(c, func(ctx context.Context) (int, error) {
		if visit := opened.Load(); visit != nil {
			return visit.Call(ctx, key, 0)
		}
		return 0, errors.New("the kind is not open")
	})
}

// A credit is what all processes know about the field Credit of one value.
type credit struct {
	t    *testing.T
	name string

	mu      sync.Mutex // guards highest
	highest int
}

// watch visits the value repeatedly, and checks that its credit only rises.
func (cr *credit) watch(c *workload.Client, visit func(context.Context) (credit int, err error)) {
	c.Loop("customer's "+cr.name, time.Second, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		before := cr.raise(0)
		got, err := visit(ctx)
		if err != nil {
			return false
		}
		if got != 0 && got <= before {
			violate(cr.t, "kept fields", "the credit in the %s was raised to %d, but had been %d", cr.name, got, before)
		}
		cr.raise(got)
		return true
	})
}

// raise notes an acknowledged credit, and returns the highest.
func (cr *credit) raise(credit int) int {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.highest = max(cr.highest, credit)
	return cr.highest
}

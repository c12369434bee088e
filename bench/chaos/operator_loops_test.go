//go:build integration

package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/sweep"
)

const invoicePeriod = 4 * time.Second

func loopKeys() []string { return []string{"a", "b", "c"} }

// loops runs a loop with Every, and a loop with a Schedule.
func loops(t *testing.T) func(*workload.Client) {
	books := &invoices{t: t, sent: map[invoice]bool{}, latest: map[string]time.Time{}}
	return func(c *workload.Client) {
		visitKeys(t, c)
		books.bill(c)
	}
}

// visitKeys runs a loop that writes under its holds. After healing, it must reach every key.
func visitKeys(t *testing.T, c *workload.Client) {
	progress := map[string]func(time.Duration){}
	for _, key := range loopKeys() {
		progress[key] = c.Activity(history.NoNode, "visit key "+key)
	}
	runLoop(t, c, sweep.Loop{Name: "visits", Every: 3 * time.Second, Do: func(ctx context.Context, p sweep.Part, key string) error {
		began := c.Now()
		if !c.Guarded(context.WithoutCancel(ctx), "visit of "+key, p.Index(), p) {
			return errors.New("cannot write")
		}
		progress[key](began)
		return nil
	}})
}

// invoices is the database of a loop with a Schedule. No key and no call of Finished may lose a round.
type invoices struct {
	t *testing.T

	mu     sync.Mutex // guards the fields below
	sent   map[invoice]bool
	latest map[string]time.Time // by key, or by summaryKey
}

type invoice struct {
	key   string
	round time.Time
}

// summaryKey stands for the calls of Finished.
const summaryKey = "Finished"

// bill runs the loop. After healing, it must finish another round.
func (in *invoices) bill(c *workload.Client) {
	progress := c.Activity(history.NoNode, "invoices")
	loop := sweep.Loop{Name: "invoices", Schedule: cron.Every(invoicePeriod)}
	loop.Do = func(ctx context.Context, p sweep.Part, key string) error {
		select {
		case <-time.After(rand.N(300 * time.Millisecond)):
		case <-ctx.Done():
			return nil // The loop must not take this for a success.
		}
		if rand.IntN(10) == 0 {
			return errors.New("a planned failure")
		}
		in.send(key, p.Round())
		return nil
	}
	loop.Finished = func(_ context.Context, s sweep.Status) error {
		in.checkFinished(s)
		in.send(summaryKey, s.Round)
		progress(c.Now())
		return nil
	}
	runLoop(in.t, c, loop)
}

// send records an invoice. A call may repeat an earlier round, but not leave one out.
func (in *invoices) send(key string, round time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.sent[invoice{key, round}] = true
	latest, found := in.latest[key]
	if found && round.Sub(latest) > invoicePeriod {
		violate(in.t, "no lost round", "%q got round %v after %v", key, round, latest)
	}
	if round.After(latest) {
		in.latest[key] = round
	}
}

func (in *invoices) checkFinished(s sweep.Status) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, key := range loopKeys() {
		reported := slices.ContainsFunc(s.Failures, func(f sweep.Failure) bool { return f.Key == key })
		if !reported && !in.sent[invoice{key, s.Round}] {
			violate(in.t, "no lost round", "round %v has finished without key %q", s.Round, key)
		}
	}
}

func runLoop(t *testing.T, c *workload.Client, loop sweep.Loop) {
	loop.Keys = func(context.Context) ([]string, error) { return loopKeys(), nil }
	c.Go(func(ctx context.Context) {
		if err := loop.Run(ctx, c.N); errors.Is(err, node.ErrInvalid) { // Otherwise the process has ended.
			t.Error(err)
		}
	})
}

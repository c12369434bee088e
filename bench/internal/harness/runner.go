package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"
)

// runner measures a plan.
type runner struct {
	systems  []System
	plan     plan
	dir      string
	progress *progress
	results  *results
	clusters int      // how many clusters of a batch that mostly sleeps run at once
	left     sync.Map // measures that a system does not support
	rounds   int      // so far, in all batches
}

// turn is one system's part of one round.
type turn struct {
	batch  batch
	round  int
	system System
}

// turns returns a batch's turns in order. Every system has one turn per round, so that changes in
// the machine's speed over time affect all systems alike.
func (r *runner) turns(b batch) (all []turn) {
	rounds := r.plan.rounds
	if b.rounds > 0 && !r.plan.exact {
		rounds = b.rounds
	}
	for i := range rounds {
		for _, s := range r.systems {
			if b.only == nil || slices.Contains(b.only, s.Name) {
				all = append(all, turn{b, i, s})
			}
		}
	}
	return all
}

// matching returns the plan's batches with only the measures that match, and the names of all measures.
func (p plan) matching(pattern *regexp.Regexp) (batches []batch, names []string) {
	for _, b := range p.batches(p) {
		for _, m := range b.measures {
			names = append(names, m.name)
		}
		b.measures = slices.DeleteFunc(b.measures, func(m measure) bool { return !pattern.MatchString(m.name) })
		if len(b.measures) > 0 {
			batches = append(batches, b)
		}
	}
	slices.Sort(names)
	return batches, slices.Compact(names)
}

// run measures until all is done or ctx ends. A system that fails is left out for the rest of its turn, and a note says why.
func (r *runner) run(ctx context.Context, batches []batch) error {
	var all []turn
	for _, b := range batches {
		all = append(all, r.turns(b)...)
	}
	r.progress = newProgress(all)
	var printing sync.WaitGroup
	defer printing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	printing.Go(func() { r.progress.print(ctx, os.Stderr) }) // stops when run returns
	for _, b := range batches {
		for _, turns := range r.groups(b) {
			errs := r.takeAll(ctx, turns)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			for i, t := range turns {
				if errs[i] != nil {
					note := fmt.Sprintf("%s, %s, round %d: %v", t.system.Name, b.name, t.round+1, errs[i])
					fmt.Fprintln(os.Stderr, note)
					r.results.notes = append(r.results.notes, note)
				}
			}
		}
	}
	if len(r.results.notes) > 0 {
		return errors.New("not all could be measured: see the notes")
	}
	return nil
}

// bootstrap starts the cluster of a turn.
func (r *runner) bootstrap(ctx context.Context, t turn) (*cluster, error) {
	r.rounds++
	dir := filepath.Join(r.dir, fmt.Sprintf("%03d-%s", r.rounds, t.system.Name))
	t.batch.spec.SyncDelay += r.plan.syncDelay
	return found(ctx, t.system, t.batch.spec, dir)
}

// take runs one turn: it measures the cluster, stops it and removes its data.
func (r *runner) take(ctx context.Context, t turn, c *cluster, into *results) (err error) {
	defer func() {
		into.repeats[t.system.Name] += c.repeats
		c.end()
		err = errors.Join(err, c.removeData())
	}()
	into.took(t.system.Name, c.spec.timing(Found), c.founded)
	if !t.batch.cold {
		if err := r.progress.do(t, warmUpStep, func() error { return c.runIn(ctx, r.plan.run) }); err != nil {
			return err
		}
	}
	for i, m := range t.batch.measures {
		id := fmt.Sprint(t.system.Name, t.batch.name, i)
		err := r.progress.do(t, m.name, func() error {
			if _, left := r.left.Load(id); left {
				return nil
			}
			return m.run(ctx, c, into)
		})
		if errors.Is(err, errors.ErrUnsupported) {
			r.left.Store(id, true)
		} else if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// A new cluster warms up for at most mostWindows windows per workload. It stops early once the
// number of windows without improvement reaches enough.
const (
	mostWindows = 20
	enough      = 2
	shortWindow = 200 * time.Millisecond // enough for a program that needs no JIT compilation
)

// runIn warms up a cluster. Clients in all processes write, and then read, until the rate stops
// improving. A JVM takes half a minute to compile its hot code.
func (c *cluster) runIn(ctx context.Context, window time.Duration) error {
	if window == 0 {
		return nil
	}
	if !c.system.Compiles {
		window = min(window, shortWindow)
	}
	for _, workload := range []string{Put, Get} {
		k := Case{Workload: workload, Placement: Spread, Nodes: c.spec.Nodes, Shards: 1, Clients: 64, Bytes: 64}
		best, same := int64(0), 0
		for i := 0; i < mostWindows && same < enough; i++ {
			t, err := c.loadOnce(ctx, k, 0, window)
			if err != nil {
				return fmt.Errorf("run in: %w", err)
			}
			same++
			if n := t.Latency.Count(); n > best+best/20 {
				best, same = n, 0
			}
		}
	}
	_, err := c.settle(ctx)
	return err
}

// removeData removes everything that the members wrote, except their logs.
func (c *cluster) removeData() error {
	errs := make([]error, len(c.members))
	for i := range c.members {
		errs[i] = os.RemoveAll(filepath.Join(c.dir, fmt.Sprint(i)))
	}
	return errors.Join(errs...)
}

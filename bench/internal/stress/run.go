package stress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
)

// The members of a cluster. The first three have the replicas.
const (
	replicas  = 3
	client    = 3
	bystander = 4
	members   = 5
)

// scenarioTimeout ends a scenario that hangs.
const scenarioTimeout = 5 * time.Minute

// A scenario is one row of the report.
type scenario struct {
	name       string
	run        func(*trial) finding
	killsOwner bool // the busy shard's owner dies, so another node must own the unrelated shard
	gated      bool // peers reach the replicas through gates
}

// A finding is what a scenario measured.
type finding struct {
	rate float64
	unit string // what the rate counts
	note string
}

// Program returns the stress part of the benchmark program.
func Program() harness.Stress {
	return harness.Stress{Systems: []harness.System{system(false), system(true)}, Run: run}
}

// Names returns the names of the scenarios.
func Names() (names []string) {
	for _, s := range scenarios() {
		names = append(names, s.name)
	}
	return names
}

// run prints a row for each selected scenario as soon as it has ended. A failed scenario does not
// stop the others.
func run(ctx context.Context, o harness.StressOptions, out io.Writer) error {
	chosen := slices.DeleteFunc(scenarios(), func(s scenario) bool { return !o.Only.MatchString(s.name) })
	if len(chosen) == 0 {
		return fmt.Errorf("-run %q matches none of the scenarios %s", o.Only, strings.Join(Names(), ", "))
	}
	const format = "%-14s %22s %10s %7s %5s %9s  %s\n"
	_, err := fmt.Fprintf(out, format, "scenario", "rate", "unrelated", "lapsed", "lost", "memory", "")
	errs := []error{err}
	var site *site
	for i, s := range chosen {
		if site == nil {
			site, err = newSite(ctx, filepath.Join(o.Dir, s.name), s.gated || o.Tiny, o.Tiny)
			if err != nil {
				return errors.Join(append(errs, err)...)
			}
		}
		f, h, err := site.try(ctx, s)
		// Tiny scenarios share a cluster, because starting one takes longer than they do.
		if err != nil || !o.Tiny || i == len(chosen)-1 {
			errs = append(errs, site.close())
			site = nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
			continue
		}
		if h.Failed > 0 {
			f.note += fmt.Sprintf("; %d unrelated writes failed", h.Failed)
		}
		_, err = fmt.Fprintf(out, format, s.name, fmt.Sprintf("%.1f %s/s", f.rate, f.unit), fmt.Sprint(h.Worst.Milliseconds(), " ms"),
			fmt.Sprint(h.Lapsed), fmt.Sprint(h.Lost), fmt.Sprint(h.Memory>>20, " MiB"), f.note)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// A site is a cluster in which scenarios run.
type site struct {
	*harness.Cluster
	dir    string
	shards int
	tiny   bool
}

func newSite(ctx context.Context, dir string, gated, tiny bool) (*site, error) {
	spec := harness.Spec{Nodes: members, Shards: 16}
	if tiny {
		spec.Shards = 4
	}
	c, err := harness.StartCluster(ctx, system(gated), spec, dir)
	if err != nil {
		return nil, err
	}
	return &site{c, dir, spec.Shards, tiny}, nil
}

// close stops the cluster and deletes its data, which may be large. The logs stay.
func (s *site) close() (err error) {
	s.Close()
	for i := range members {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, fmt.Sprint(i))))
	}
	return err
}

// settle waits until the new cluster has stopped rebalancing, and returns the shards' owners.
func (s *site) settle(ctx context.Context) ([]int, error) {
	const stable = 3 * time.Second // longer than a node waits before it hands a shard over
	var last []int
	for since := time.Now(); ; sleep(ctx, 100*time.Millisecond) {
		owners, err := s.Leaders(ctx)
		if !slices.Equal(owners, last) {
			last, since = owners, time.Now()
		}
		if err != nil || s.tiny || time.Since(since) > stable {
			return owners, err
		}
	}
}

// try runs a scenario beside a bystander.
func (s *site) try(ctx context.Context, sc scenario) (finding, harm, error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()
	owners, err := s.settle(ctx)
	if err != nil {
		return finding{}, harm{}, err
	}
	t := &trial{site: s, name: sc.name}
	t.ctx, t.fail = context.WithCancelCause(ctx)
	defer t.fail(nil)
	for a := 1; a <= s.shards && t.busy == 0; a++ {
		for b := a + 1; b <= s.shards && t.busy == 0; b++ {
			// A tiny cluster may not have spread its shards yet.
			if (owners[a] != owners[b]) == sc.killsOwner || s.tiny {
				t.busy, t.unrelated, t.owner = a, b, owners[a]
			}
		}
	}
	if t.busy == 0 {
		return finding{}, harm{}, fmt.Errorf("no pair of shards has suitable owners: %v", owners[1:])
	}
	t.do(bystander, "bystand", args{Shard: t.unrelated})
	f := sc.run(t)
	for i := range members {
		t.collect(i)
	}
	return f, t.harm, context.Cause(t.ctx)
}

// A trial is one run of a scenario. Its first error ends ctx, which turns the remaining steps into
// no-ops, so scenarios need not check each step.
type trial struct {
	*site
	ctx             context.Context
	fail            context.CancelCauseFunc
	name            string
	busy, unrelated int // shards
	owner           int // the member that owned the busy shard at the start
	harm            harm
}

// do runs a task in member i. The shard defaults to the busy one.
func (t *trial) do(i int, task string, a args) (r result) {
	if a.Shard == 0 {
		a.Shard = t.busy
	}
	a.Prefix = t.name + "/" + a.Prefix
	if t.ctx.Err() == nil {
		t.check(t.Do(t.ctx, i, task, a, &r))
	}
	return r
}

// start is do in the background. The caller must call wait.
func (t *trial) start(i int, task string, a args) (wait func() result) {
	done := make(chan result, 1)
	go func() { done <- t.do(i, task, a) }() // stops when the task or the trial ends
	return func() result { return <-done }
}

func (t *trial) check(err error) {
	if err != nil {
		t.fail(err)
	}
}

// collect adds the harm that member i has seen. It must be called before the member stops.
func (t *trial) collect(i int) { t.harm.add(t.do(i, "harm", args{}).Harm) }

func (t *trial) kill(i int) {
	t.collect(i)
	t.Kill(i)
}

func (t *trial) restart(i int) {
	if t.ctx.Err() == nil {
		t.check(t.Restart(t.ctx, i))
	}
}

// follower returns a member that has replicas and does not own the busy shard.
func (t *trial) follower() int { return (t.owner + 1) % replicas }

// size returns n, or a small fraction of it in a tiny run.
func (t *trial) size(n int) int {
	if t.tiny {
		return max(n/500, 2)
	}
	return n
}

// span returns d, or a moment in a tiny run.
func (t *trial) span(d time.Duration) time.Duration {
	if t.tiny {
		return 20 * time.Millisecond
	}
	return d
}

// sleep waits for d, and reports whether ctx is still live.
func sleep(ctx context.Context, d time.Duration) bool { return harness.Sleep(ctx, d) == nil }

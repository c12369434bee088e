package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

const nodes = 3

// Program returns the measurement of the given systems. With several systems, it has only the loads
// that all of them can run.
func Program(systems ...harness.System) harness.Stress {
	p := harness.Stress{Run: func(ctx context.Context, o harness.StressOptions, out io.Writer) error {
		r := &runner{StressOptions: o, out: out}
		return r.run(ctx, systems)
	}}
	for _, s := range systems {
		p.Systems = append(p.Systems, withTasks(s))
	}
	return p
}

// A runner measures loads, and prints each result at once.
type runner struct {
	harness.StressOptions
	out     io.Writer
	results []result
}

func (r *runner) run(ctx context.Context, systems []harness.System) error {
	var selected []int
	var names []string
	for i, l := range loads() {
		if l.portable || len(systems) == 1 {
			names = append(names, l.name)
			if len(r.multiples(l)) > 0 {
				selected = append(selected, i)
			}
		}
	}
	if len(selected) == 0 {
		return fmt.Errorf("-run %q matches no case such as \"put 5x\"; the loads are %s", r.Only, strings.Join(names, ", "))
	}
	if err := printHeader(r.out); err != nil {
		return err
	}
	for _, i := range slices.Repeat(selected, max(r.Rounds, 1)) {
		for _, s := range systems {
			if err := r.measure(ctx, s, i); err != nil {
				return fmt.Errorf("%s of %s: %w", loads()[i].name, s.Name, err)
			}
		}
	}
	return r.finish()
}

// multiples returns the selected multiples of a load's peak.
func (r *runner) multiples(l load) []float64 {
	return slices.DeleteFunc([]float64{0.5, 1, 2, 5}, func(m float64) bool { return !r.Only.MatchString(fmt.Sprintf("%s %gx", l.name, m)) })
}

// scale shortens a duration in a run that only checks that the loads work.
func (r *runner) scale(d time.Duration) time.Duration {
	if r.Tiny {
		return d / 10
	}
	return d
}

func (r *runner) measure(ctx context.Context, s harness.System, index int) (err error) {
	dir, err := os.MkdirTemp(r.Dir, s.Name)
	if err != nil {
		return err
	}
	if !r.Keep {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	spec := harness.Spec{Nodes: nodes, Shards: shards, TTL: 5 * time.Second, Election: time.Second, SyncDelay: r.SyncDelay}
	c, err := harness.StartCluster(ctx, withTasks(s), spec, dir)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, _, err := everywhere(ctx, c, taskPrepare, order{Load: index}); err != nil {
		return err
	}
	l := loads()[index]
	res := result{system: s.Name, load: l.name}
	if l.burst > 0 {
		res.tally, _, err = everywhere(ctx, c, taskOffer, order{Burst: l.burst, Length: 2 * deadline})
		if err != nil {
			return err
		}
		return res.printBurst(r.out)
	}
	res.peak, err = r.findPeak(ctx, c)
	if err != nil {
		return err
	}
	for _, res.multiple = range r.multiples(l) {
		if err := r.offer(ctx, c, res); err != nil {
			return err
		}
	}
	return nil
}

// findPeak returns the best rate of closed loops with few, many and very many clients.
func (r *runner) findPeak(ctx context.Context, c *harness.Cluster) (peak float64, err error) {
	length := r.scale(time.Second)
	for _, clients := range []int{2, 22, 171} {
		t, _, err := everywhere(ctx, c, taskLoop, order{Clients: clients, Length: length})
		if err != nil {
			return 0, err
		}
		peak = max(peak, float64(t.Succeeded)/length.Seconds())
	}
	if peak == 0 && !r.Tiny {
		return 0, errors.New("no call of the closed loops succeeded")
	}
	return max(peak, 1), nil
}

func (r *runner) offer(ctx context.Context, c *harness.Cluster, res result) (err error) {
	o := order{Rate: res.multiple * res.peak / nodes, Length: r.scale(5 * time.Second)}
	if res.multiple > 1 {
		o.AfterRate, o.AfterLength = res.peak/2/nodes, r.scale(2250*time.Millisecond)
	}
	res.length = o.Length
	res.tally, res.fewest, err = everywhere(ctx, c, taskOffer, o)
	if err != nil {
		return err
	}
	r.results = append(r.results, res)
	return res.print(r.out)
}

// everywhere runs a task in all processes. It also returns the fewest successes of any process.
func everywhere(ctx context.Context, c *harness.Cluster, task string, o order) (sum tally, fewest int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var parts [nodes]tally
	err = proc.Together(nodes, func(i int) error {
		own := o
		if i > 0 {
			own.Burst = 0
		}
		return c.Do(ctx, i, task, own, &parts[i])
	})
	fewest = parts[0].Succeeded
	for _, t := range parts {
		sum.add(t)
		fewest = min(fewest, t.Succeeded)
	}
	return sum, fewest, err
}

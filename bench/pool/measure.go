package main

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
)

// skewTime is how long the planner gets to balance a skewed load: four of its intervals.
const skewTime = 20 * time.Second

var errMissed = errors.New("a figure exceeded its limit")

// A run is one execution of the benchmark.
type run struct {
	fleet
	o      options
	out    io.Writer
	missed bool
}

func measure(ctx context.Context, o options, out io.Writer) error {
	r := &run{fleet: fleet{shards: o.shards, diskless: o.diskless, perProcess: o.perProcess, size: o.partitions}, o: o, out: out}
	phases, err := r.phases()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "oarlock-bench-pool-")
	if err != nil {
		return err
	}
	r.dir = dir
	for _, phase := range phases {
		err = phase(ctx)
		if err != nil {
			break
		}
	}
	r.Close()
	if err == nil && r.missed {
		err = errMissed
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\nThe logs of the processes are in %s", err, dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// allPhases names the phases that follow the start, in their default order.
const allPhases = "idle,join,kill,crash,deploy,roll,skew,double,overload"

// phases returns the start and the chosen phases.
func (r *run) phases() ([]func(context.Context) error, error) {
	byName := map[string]func(context.Context) error{
		"idle": r.idle, "join": r.joinAndLeave, "kill": r.kill, "crash": r.crash, "overload": r.overload,
		"deploy": r.deploy, "roll": r.roll, "skew": r.skew, "double": r.double,
	}
	phases := []func(context.Context) error{r.begin}
	for name := range strings.FieldsFuncSeq(r.o.phases, func(c rune) bool { return c == ',' }) {
		if byName[name] == nil {
			return nil, fmt.Errorf("there is no phase %q: choose from %s", name, allPhases)
		}
		if r.perProcess > 1 && (name == "join" || name == "kill") {
			return nil, fmt.Errorf("the phase %q changes one worker at a time: leave it out of -run, or use -per-process 1", name)
		}
		r.forward = r.forward || name == "roll" || name == "double"
		phases = append(phases, byName[name])
	}
	return phases, nil
}

func (r *run) figure(name, format string, args ...any) {
	_, _ = fmt.Fprintf(r.out, "%-16s %s\n", name, fmt.Sprintf(format, args...))
}

// limit returns the mark for a figure that has exceeded its limit.
func (r *run) limit(met bool, want string) string {
	r.missed = r.missed || !met
	if met {
		return ""
	}
	return "[FAILED, expected: " + want + "]"
}

func (r *run) begin(ctx context.Context) error {
	for range replicas {
		if err := r.add(0).start(ctx); err != nil {
			return err
		}
	}
	if err := r.await(ctx, "a cluster", func() bool { return r.replicas[0].Ready }); err != nil {
		return err
	}
	began := time.Now()
	for range r.o.workers / r.perProcess {
		r.add(r.size)
	}
	if err := startAll(ctx, r.workers); err != nil {
		return err
	}
	if err := r.settle(ctx); err != nil {
		return err
	}
	_, least, most := r.counts()
	took, lost := r.lastStart().Sub(began).Seconds(), sum(r.workers, expired)+sum(r.replicas, expired)
	r.figure("start", "%d partitions on %d workers after %.1f s and %d starts, %d to %d each, %d leases expired %s",
		r.size, r.o.workers, took, sum(r.workers, starts), least, most, lost, r.limit(lost == 0, "no lease expires"))
	return nil
}

// usage returns the mean CPU time, and the mean memory in MiB, of the nodes in some processes.
func usage(list []*process) (cpu time.Duration, memory float64, err error) {
	nodes := len(nodesOf(list))
	for _, p := range list {
		c, m, err := harness.Usage(p.child().Pid())
		if err != nil {
			return 0, 0, err
		}
		cpu, memory = cpu+c/time.Duration(nodes), memory+float64(m)/(1<<20)/float64(nodes)
	}
	return cpu, memory, nil
}

func (r *run) idle(ctx context.Context) error {
	// A large start raises the timeouts, and each step back is an entry in the log.
	began := time.Now()
	if err := r.awaitCalm(ctx); err != nil {
		return err
	}
	r.figure("calm", "default timeouts after %.0f s", time.Since(began).Seconds())
	// The shards of a new cluster move to their preferred owners in its first seconds, and nodes compare
	// their fitness for 20 s after an overload.
	if err := errors.Join(harness.Sleep(ctx, r.o.idle), r.tellAll(orderStatus)); err != nil {
		return err
	}
	logged, sent := sum(r.replicas, entries), sum(r.workers, requests)
	replicaBefore, _, err1 := usage(r.replicas)
	workerBefore, _, err2 := usage(r.workers)
	err3 := harness.Sleep(ctx, r.o.idle)
	replicaCPU, replicaMemory, err4 := usage(r.replicas)
	workerCPU, workerMemory, err5 := usage(r.workers)
	if err := errors.Join(err1, err2, err3, err4, err5, r.tellAll(orderStatus)); err != nil {
		return err
	}
	logged, percent := sum(r.replicas, entries)-logged, 100/r.o.idle.Seconds()
	r.figure("idle", "%d log entries in %v %s", logged/replicas, r.o.idle, r.limit(logged == 0, "none"))
	r.figure("idle replica", "%.2f%% of a core, %.0f MiB", (replicaCPU-replicaBefore).Seconds()*percent, replicaMemory)
	rate := float64(sum(r.workers, requests)-sent) / float64(r.o.workers) / r.o.idle.Seconds()
	r.figure("idle worker", "%.2f%% of a core, %.0f MiB, %.1f requests/s", (workerCPU-workerBefore).Seconds()*percent, workerMemory, rate)
	return nil
}

// joinAndLeave counts the callbacks that start when a worker comes and another goes.
func (r *run) joinAndLeave(ctx context.Context) error {
	var joins, leaves, perMove, took []float64
	for range r.o.rounds {
		before, sent := sum(r.workers, starts), sum(r.workers, requests)
		if err := r.add(r.size).start(ctx); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
		moves := float64(sum(r.workers, starts) - before)
		joins = append(joins, moves/float64(r.size/(r.o.workers+1)))
		perMove = append(perMove, float64(sum(r.workers, requests)-sent)/moves)

		leaver := up(r.workers)[1]
		before, held, began := sum(r.workers, starts)-leaver.Starts, leaver.Running[r.size], time.Now()
		if err := leaver.tell(orderShutdown); err != nil {
			return err
		}
		leaver.exit()
		if err := r.settle(ctx); err != nil {
			return err
		}
		leaves = append(leaves, float64(sum(r.workers, starts)-before)/float64(held))
		took = append(took, r.lastStart().Sub(began).Seconds())
	}
	r.figure("join", "%.2f times the fewest moves, with %.1f requests a move %s", joins, perMove, r.limit(slices.Max(joins) <= 1.2, "at most 1.2"))
	r.figure("leave", "%.2f times the fewest moves, in %.2f s %s", leaves, took, r.limit(slices.Max(leaves) <= 1.2, "at most 1.2"))
	return nil
}

// kill measures how long a killed worker's partitions pause. Every second victim is the planner.
func (r *run) kill(ctx context.Context) error {
	var took []float64
	for round := range r.o.rounds {
		workers := up(r.workers)
		if err := workers[0].tell(orderPlanner); err != nil {
			return err
		}
		planner, first := workers[0].Planner, round%len(workers)
		workers = slices.Concat(workers[first:], workers[:first]) // A worker that keeps restarting gets no work.
		i := slices.IndexFunc(workers, func(p *process) bool { return (p.ID == planner) == (round%2 == 0) })
		victim, began := workers[max(i, 0)], time.Now()
		victim.kill()
		if err := r.settle(ctx); err != nil {
			return err
		}
		took = append(took, r.lastStart().Sub(began).Seconds())
		if err := victim.start(ctx); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
	}
	r.figure("kill", "all partitions run again after %.2f s", took)
	return nil
}

// roll restarts every process, the replica nodes too, while clients send requests.
func (r *run) roll(ctx context.Context) error {
	c := startClients(ctx, up(r.workers))
	defer c.finish()
	for _, p := range up(r.workers, r.replicas) {
		serves := p.works()
		if err := p.tell(orderHandOver); err != nil {
			return err
		}
		if serves { // This is the order of docs/shutdown.md. A closed node refuses every request.
			c.remove(p.HTTP)
		}
		if err := p.tell(orderShutdown); err != nil {
			return err
		}
		p.exit()
		if err := p.start(ctx); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
		if serves {
			c.add(p.HTTP)
		}
	}
	ok, summary := c.finish()
	r.figure("rolling restart", "%s %s", summary, r.limit(ok, "none fails"))
	return nil
}

func (r *run) skew(ctx context.Context) error {
	imbalance := func() float64 {
		most := 0.0
		for _, p := range nodesOf(r.workers) {
			most = max(most, p.Load)
		}
		return most * float64(r.o.workers) / sum(r.workers, func(s status) float64 { return s.Load })
	}
	if err := r.tellAll(orderSkew); err != nil {
		return err
	}
	r.skewed = true
	before, moves := imbalance(), sum(r.workers, starts)
	if err := harness.Sleep(ctx, skewTime); err != nil {
		return err
	}
	if err := r.await(ctx, "all partitions", func() bool { total, _, _ := r.counts(); return total == r.size }); err != nil {
		return err
	}
	r.figure("skewed load", "busiest/mean %.2f, and %.2f after %v and %d moves %s",
		before, imbalance(), skewTime, sum(r.workers, starts)-moves, r.limit(imbalance() <= 1.25, "at most 1.25"))
	return nil
}

func (r *run) double(ctx context.Context) error {
	c := startClients(ctx, up(r.workers))
	defer c.finish()
	began := time.Now()
	if err := r.replicas[0].tell(orderDouble); err != nil {
		return err
	}
	r.size *= 2
	if err := r.await(ctx, "the halves", func() bool { total, _, _ := r.counts(); return total == r.size }); err != nil {
		return err
	}
	ok, summary := c.finish()
	r.figure("doubling", "%d partitions run after %.1f s; %s %s", r.size, r.lastStart().Sub(began).Seconds(), summary, r.limit(ok, "none fails"))
	return nil
}

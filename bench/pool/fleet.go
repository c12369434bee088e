package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

const (
	pollInterval = 200 * time.Millisecond
	pollCost     = 2 * time.Millisecond // pause for each worker, so that polling leaves the processors to a large fleet
	patience     = 90 * time.Second
	calmWithin   = 10 * time.Minute // as docs/production.md promises
	calmPoll     = 20 * time.Second // the status of hundreds of nodes is a load of its own
)

// A process runs one or more nodes. It can be restarted in the same directories.
type process struct {
	status  // of its first node
	nodes   []status
	configs []childConfig
	fleet   *fleet
	number  int // in the fleet
}

// child returns nil while the process is down.
func (p *process) child() *proc.Process { return p.fleet.Child(p.number) }

func (p *process) works() bool { return p.configs[0].Partitions > 0 }

// start starts the process and waits until it listens. A replica node keeps its address across
// restarts. A worker gets a new port, because one of the many connections may have taken the old one.
func (p *process) start(ctx context.Context) (err error) {
	config, _ := json.Marshal(p.configs) // Strings and integers always encode.
	cmd := proc.Self(ctx, "-child", string(config))
	if p.works() { // Otherwise a replica node would get no more CPU than one of many workers.
		cmd = exec.CommandContext(ctx, "nice", append([]string{"-n", "10"}, cmd.Args...)...)
	}
	if err := p.fleet.Start(p.number, cmd, proc.Options{Log: p.configs[0].Dir + ".log"}); err != nil {
		return err
	}
	err = p.tell(orderStatus)
	if !p.works() {
		p.configs[0].Bind = p.Addr
	}
	return err
}

// tell sends an order to all nodes of the process, and stores their answers.
func (p *process) tell(order string) (err error) {
	p.nodes, err = p.fleet.Ask(p.number, order)
	if err != nil {
		return fmt.Errorf("%s of %s: %w", order, p.configs[0].Name, err)
	}
	p.status = p.nodes[0]
	return nil
}

// exit lets the process finish its requests and exit.
func (p *process) exit() { p.fleet.Stop(p.number) }

func (p *process) kill() { p.fleet.Kill(p.number) }

// A fleet is the processes of a run.
type fleet struct {
	proc.Fleet[string, []status]
	dir                string
	diskless           bool // the workers have no directories
	forward            bool // the workers serve HTTP through Forward
	skewed             bool // the partitions have unequal loads
	shards, perProcess int
	size               int // the pool's current number of partitions
	replicas, workers  []*process
}

// add adds a process that has yet to start. With zero partitions, it keeps replicas.
func (f *fleet) add(partitions int) *process {
	list, kind, nodes := &f.workers, "worker", f.perProcess
	if partitions == 0 {
		list, kind, nodes = &f.replicas, "replica", 1
	}
	var join []string
	for _, r := range f.replicas {
		join = append(join, r.Addr)
	}
	p := &process{fleet: f, number: len(f.replicas) + len(f.workers)}
	for i := range nodes {
		name := fmt.Sprintf("%s-%d", kind, len(*list)*nodes+i+1)
		p.configs = append(p.configs, childConfig{
			Number: len(*list)*nodes + i, Name: name, Dir: filepath.Join(f.dir, name), Bind: "127.0.0.1:0", Join: join,
			Partitions: partitions, Shards: f.shards, Diskless: f.diskless, Forward: f.forward,
		})
	}
	*list = append(*list, p)
	return p
}

// up returns the processes that run.
func up(lists ...[]*process) []*process {
	return slices.DeleteFunc(slices.Concat(lists...), func(p *process) bool { return p.child() == nil })
}

// each calls f for all elements at once.
func each[T any](list []T, f func(T) error) error {
	return proc.Together(len(list), func(i int) error { return f(list[i]) })
}

func startAll(ctx context.Context, list []*process) error {
	return each(list, func(p *process) error { return p.start(ctx) })
}

func (f *fleet) tellAll(order string) error {
	return each(up(f.replicas, f.workers), func(p *process) error { return p.tell(order) })
}

// await polls all processes until cond holds.
func (f *fleet) await(ctx context.Context, what string, cond func() bool) error {
	for began := time.Now(); ; {
		if err := f.tellAll(orderStatus); err != nil || cond() {
			return err
		}
		if time.Since(began) > patience {
			return fmt.Errorf("waited %v for %s", patience, what)
		}
		if err := harness.Sleep(ctx, max(pollInterval, time.Duration(len(f.workers)*f.perProcess)*pollCost)); err != nil {
			return err
		}
	}
}

// settle waits until every partition runs, the counts are within one, and nothing has just started.
// With skewed loads, the counts differ, but no worker may be idle.
func (f *fleet) settle(ctx context.Context) error {
	return f.await(ctx, "a settled pool", func() bool {
		total, least, most := f.counts()
		ready := !slices.ContainsFunc(up(f.replicas), func(p *process) bool { return !p.Ready })
		spread := most-least <= 1 || f.skewed && least > 0
		return ready && total == f.size && spread && time.Since(f.lastStart()) > pollInterval
	})
}

// awaitCalm waits until all nodes have the default lease and session TTL, and the log has them too.
func (f *fleet) awaitCalm(ctx context.Context) error {
	const lease, ttl = 800 * time.Millisecond, 5 * time.Second
	var longest time.Duration
	for began := time.Now(); time.Since(began) < calmWithin; {
		if err := f.tellAll(orderTimeouts); err != nil {
			return err
		}
		calm := true
		for _, s := range nodesOf(up(f.replicas, f.workers)) {
			if s.Failover.OwnerLease > lease || s.Failover.SessionTTL > ttl {
				calm, longest = false, max(longest, s.Failover.SessionTTL)
			}
		}
		if calm { // The log gets a shorter TTL only after the longer one has run out.
			return harness.Sleep(ctx, longest)
		}
		if err := harness.Sleep(ctx, calmPoll); err != nil {
			return err
		}
	}
	return fmt.Errorf("waited %v for the default timeouts", calmWithin)
}

// counts returns the number of running partitions, and the fewest and the most on one worker.
func (f *fleet) counts() (total, least, most int) {
	least = f.size
	for _, p := range nodesOf(f.workers) {
		n := p.Running[f.size]
		total, least, most = total+n, min(least, n), max(most, n)
	}
	return total, least, most
}

func (f *fleet) lastStart() (last time.Time) {
	for _, p := range nodesOf(f.workers) {
		if p.LastStart.After(last) {
			last = p.LastStart
		}
	}
	return last
}

// nodesOf returns the last status of each node that runs.
func nodesOf(list []*process) (all []status) {
	for _, p := range up(list) {
		all = append(all, p.nodes...)
	}
	return all
}

// sum adds a value over the nodes that run.
func sum[T int | uint64 | float64](list []*process, value func(status) T) (total T) {
	for _, p := range nodesOf(list) {
		total += value(p)
	}
	return total
}

func starts(s status) int      { return s.Starts }
func entries(s status) uint64  { return s.Entries }
func requests(s status) uint64 { return s.Requests }
func stops(s status) int       { return s.Stops }
func expired(s status) uint64  { return s.Expired }

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

const (
	pollInterval = 200 * time.Millisecond
	pollCost     = 2 * time.Millisecond // pause for each worker, so that polling leaves the processors to a large fleet
	patience     = 90 * time.Second
)

// A process is a child, with its last status. It can be restarted in the same directory.
type process struct {
	status
	config childConfig
	child  *proc.Process // nil while it is down
}

// start starts the process and waits until it listens. It keeps its address across restarts.
func (p *process) start(ctx context.Context) (err error) {
	config, _ := json.Marshal(p.config) // Strings and integers always encode.
	cmd := proc.Self(ctx, "-child", string(config))
	if p.config.Partitions > 0 { // Otherwise a replica node would get no more CPU than one of many workers.
		cmd = exec.CommandContext(ctx, "nice", append([]string{"-n", "15"}, cmd.Args...)...)
	}
	if p.child, err = proc.Start(cmd, proc.Options{Log: p.config.Dir + ".log"}); err != nil {
		return err
	}
	err = p.tell(orderStatus)
	p.config.Bind = p.Addr
	return err
}

// tell sends an order and stores the status with which the process answers.
func (p *process) tell(order string) error {
	p.status = status{}
	err := p.child.Send(order)
	if err == nil {
		err = p.child.Receive(&p.status)
	}
	if err == nil && p.Err != "" {
		err = errors.New(p.Err)
	}
	if err != nil {
		return fmt.Errorf("%s of %s: %w", order, p.config.Name, err)
	}
	return nil
}

// exit lets the process finish its requests and exit.
func (p *process) exit() {
	p.child.Stop(nil, patience)
	p.child = nil
}

func (p *process) kill() {
	p.child.Kill()
	p.child = nil
}

// A fleet is the processes of a run.
type fleet struct {
	dir               string
	shards            int
	size              int // the pool's current number of partitions
	replicas, workers []*process
}

// add adds a process that has yet to start. With zero partitions, it keeps replicas.
func (f *fleet) add(partitions int) *process {
	list, kind := &f.workers, "worker"
	if partitions == 0 {
		list, kind = &f.replicas, "replica"
	}
	name := fmt.Sprintf("%s-%d", kind, len(*list)+1)
	p := &process{config: childConfig{Name: name, Dir: filepath.Join(f.dir, name), Bind: "127.0.0.1:0", Partitions: partitions, Shards: f.shards}}
	for _, r := range f.replicas {
		p.config.Join = append(p.config.Join, r.Addr)
	}
	*list = append(*list, p)
	return p
}

func (f *fleet) close() {
	for _, p := range up(f.workers, f.replicas) {
		p.kill()
	}
}

// up returns the processes that run.
func up(lists ...[]*process) []*process {
	return slices.DeleteFunc(slices.Concat(lists...), func(p *process) bool { return p.child == nil })
}

// each calls f for all processes at once.
func each(list []*process, f func(*process) error) error {
	errs := make([]error, len(list))
	var calls sync.WaitGroup
	for i, p := range list {
		calls.Go(func() { errs[i] = f(p) }) // Stops when f returns.
	}
	calls.Wait()
	return errors.Join(errs...)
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
		if err := harness.Sleep(ctx, max(pollInterval, time.Duration(len(f.workers))*pollCost)); err != nil {
			return err
		}
	}
}

// settle waits until every partition runs, the counts are within one, and nothing has just started.
func (f *fleet) settle(ctx context.Context) error {
	return f.await(ctx, "even counts", func() bool {
		total, least, most := f.counts()
		ready := !slices.ContainsFunc(up(f.replicas), func(p *process) bool { return !p.Ready })
		return ready && total == f.size && most-least <= 1 && time.Since(f.lastStart()) > pollInterval
	})
}

// counts returns the number of running partitions, and the fewest and the most on one worker.
func (f *fleet) counts() (total, least, most int) {
	least = f.size
	for _, p := range up(f.workers) {
		n := p.Running[f.size]
		total, least, most = total+n, min(least, n), max(most, n)
	}
	return total, least, most
}

func (f *fleet) lastStart() (last time.Time) {
	for _, p := range up(f.workers) {
		if p.LastStart.After(last) {
			last = p.LastStart
		}
	}
	return last
}

// sum adds a value over the processes that run.
func sum[T int | uint64 | float64](list []*process, value func(*process) T) (total T) {
	for _, p := range up(list) {
		total += value(p)
	}
	return total
}

func starts(p *process) int      { return p.Starts }
func entries(p *process) uint64  { return p.Entries }
func requests(p *process) uint64 { return p.Requests }
func stops(p *process) int       { return p.Stops }
func expired(p *process) uint64  { return p.Expired }

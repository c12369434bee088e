//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/bench/internal/strain"
	"github.com/oarlock/oarlock/node"
)

const (
	portsPerRun = 2 * processes   // an etcd server has two
	settled     = 5 * time.Second // how long no unit has moved in a settled cluster
	patience    = 2 * time.Minute // for settling, and for a failover
)

// A run measures one system under one condition.
type run struct {
	options
	condition condition
	system    system
	name, dir string
	ports     []int

	fleet, servers proc.Fleet[request, reply]
	disk           strain.Disk
	result
}

type result struct {
	complete bool // the measured time has passed
	began    time.Time
	holds    []hold
	rate     float64 // steps of work a second, after the grace period
	failover map[kind]time.Duration
	shown    node.Failover // the last status of the victim, or else of process 0
}

func (r *run) measure(ctx context.Context) error {
	defer r.close()
	if err := r.start(ctx); err != nil {
		return err
	}
	if r.onset {
		if err := r.settle(ctx); err != nil {
			return err
		}
	}
	var throttling sync.WaitGroup
	defer throttling.Wait()
	throttled, unthrottle := context.WithCancel(ctx)
	defer unthrottle()
	for i := 0; r.condition.Throttle && i < processes; i++ {
		p := r.fleet.Child(i)
		throttling.Go(func() { strain.Throttle(throttled, p.Signal) }) // Stops with the condition.
	}
	if err := r.observe(ctx); err != nil || !r.kill || r.system == plain {
		return err
	}
	if r.calm > 0 {
		unthrottle()
		r.disk.SetDelay(0)
		if _, err := r.fleet.AskAll(request{End: true}); err != nil {
			return err
		}
	}
	return r.killBusiest(ctx)
}

// start starts all processes. Without -onset, the condition begins with them.
func (r *run) start(ctx context.Context) error {
	logs := filepath.Join(cmp.Or(r.logs, r.dir), r.name)
	if err := errors.Join(os.MkdirAll(r.dir, 0o700), os.MkdirAll(logs, 0o755)); err != nil {
		return err
	}
	if !r.onset {
		r.disk.SetDelay(r.condition.Sync)
	}
	var addrs []string
	for _, port := range r.ports {
		addrs = append(addrs, proc.Loopback(port))
	}
	start := func(f *proc.Fleet[request, reply], s system, i int) error {
		cmd, name := proc.Self(ctx, "-child"), fmt.Sprint(s, "-", i)
		cmd.Env = append(os.Environ(), "GOMAXPROCS=2")
		o := proc.Options{Log: filepath.Join(logs, name+".log")}
		if r.condition.Sync > 0 {
			o.Start = r.disk.Start
		}
		if err := f.Start(i, cmd, o); err != nil {
			return err
		}
		_, err := f.Ask(i, request{Begin: !r.onset && s != etcdServer, Open: &settings{
			System: s, Condition: r.condition, Index: i, Dir: filepath.Join(r.dir, name), Level: r.level, Addrs: addrs, Fixed: r.fixed,
		}})
		return err
	}
	return proc.Together(processes, func(i int) (err error) {
		if r.system == etcd {
			err = start(&r.servers, etcdServer, i)
		}
		return errors.Join(err, start(&r.fleet, r.system, i))
	})
}

func (r *run) close() {
	r.fleet.Close()
	r.servers.Close()
	_ = os.RemoveAll(r.dir) // The whole temporary directory is removed again at the end.
}

func (r *run) settle(ctx context.Context) error {
	return r.await(ctx, "the cluster to settle", func(holds []hold) bool {
		return len(running(holds)) == r.condition.units()*len(r.condition.kinds(r.system)) &&
			!slices.ContainsFunc(holds, func(h hold) bool { return time.Since(h.Began) < settled })
	})
}

// observe lets the grace period and the measured time pass under the condition.
func (r *run) observe(ctx context.Context) error {
	r.began = time.Now()
	r.disk.SetDelay(r.condition.Sync)
	if _, err := r.fleet.AskAll(request{Begin: r.onset}); err != nil {
		return err
	}
	before, err := r.askAfter(ctx, time.Until(r.began.Add(r.grace)), request{})
	if err != nil {
		return err
	}
	after, err := r.askAfter(ctx, r.length, request{Progress: true})
	if err != nil {
		return err
	}
	for i, a := range after {
		r.rate += float64(a.Steps-before[i].Steps) / a.At.Sub(before[i].At).Seconds()
	}
	r.holds, r.shown, r.complete = holdsOf(after), after[0].Failover, true
	_, err = r.servers.AskAll(request{}) // The result counts only if they still run.
	return err
}

func (r *run) killBusiest(ctx context.Context) error {
	replies, err := r.askAfter(ctx, r.calm, request{})
	if err != nil {
		return err
	}
	victim, orphans := 0, []hold{}
	for i, reply := range replies {
		if held := running(reply.Holds); len(held) > len(orphans) {
			victim, orphans = i, held
		}
	}
	r.shown = replies[victim].Failover
	killed := time.Now()
	r.fleet.Kill(victim)
	return r.await(ctx, "the failover", func(holds []hold) (done bool) {
		r.failover, done = takeovers(orphans, holds, killed)
		return done
	})
}

// await polls the holds of all processes until done accepts them.
func (r *run) await(ctx context.Context, what string, done func([]hold) bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("waited %v for %s", patience, what))
	defer cancel()
	for {
		if replies, err := r.askAfter(ctx, time.Second, request{}); err != nil || done(holdsOf(replies)) {
			return err
		}
	}
}

func (r *run) askAfter(ctx context.Context, wait time.Duration, q request) ([]reply, error) {
	if err := harness.Sleep(ctx, wait); err != nil {
		return nil, err
	}
	return r.fleet.AskAll(q)
}

func holdsOf(replies []reply) (holds []hold) {
	for _, r := range replies {
		holds = append(holds, r.Holds...)
	}
	return holds
}

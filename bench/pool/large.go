package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
)

// This file has the phases in which many workers change at once.

// crash kills a quarter of the workers at once, and starts them again, which is a large move.
func (r *run) crash(ctx context.Context) error {
	workers := up(r.workers)
	// The phase "kill" restarts the oldest workers. Another restart would make them unfit for work.
	others, victims := workers[:len(workers)*3/4], workers[len(workers)*3/4:]
	stopped, began := sum(others, stops), time.Now()
	if err := errors.Join(each(victims, func(p *process) error { p.kill(); return nil }), r.settle(ctx)); err != nil {
		return err
	}
	took := r.lastStart().Sub(began)
	stopped = sum(others, stops) - stopped
	r.figure("crash", "the partitions of %d workers run again after %.1f s, and %d others stopped %s", len(victims)*r.perProcess, took.Seconds(), stopped,
		r.limit(stopped == 0, "no other partition stops"))

	if err := harness.Sleep(ctx, r.o.idle); err != nil { // Gossip spreads the failures meanwhile.
		return err
	}
	return r.rejoin(ctx, victims, others)
}

// rejoin starts workers. It counts all requests of all workers while partitions move, renewals too.
func (r *run) rejoin(ctx context.Context, joiners, others []*process) error {
	moves, stopped, began := sum(others, starts), sum(others, stops), time.Now()
	lost := sum(others, expired)
	if err := startAll(ctx, joiners); err != nil {
		return err
	}
	sent := sum(r.workers, requests)
	err := r.await(ctx, "the first move", func() bool {
		moving := sum(others, stops) > stopped
		if !moving {
			sent = sum(r.workers, requests)
		}
		return moving
	})
	if err := errors.Join(err, r.settle(ctx)); err != nil {
		return err
	}
	moves = sum(r.workers, starts) - moves
	perMove := float64(sum(r.workers, requests)-sent) / float64(moves)
	lost = sum(r.workers, expired) - lost
	r.figure("large move", "%d moves, done %.1f s after the workers started, with %.1f requests a move, %d leases expired %s",
		moves, r.lastStart().Sub(began).Seconds(), perMove, lost, r.limit(lost == 0, "no lease expires"))
	return nil
}

// deploy restarts the workers in batches, while the replica nodes make calls. Each worker is opened
// again in its process, so that the work of a batch is spread over the processes.
func (r *run) deploy(ctx context.Context) error {
	if err := each(r.replicas, func(p *process) error { return p.tell(orderCall) }); err != nil {
		return err
	}
	c := startClients(ctx, r.replicas)
	defer c.finish()
	workers, began := up(r.workers), time.Now()
	moves := -sum(workers, starts)
	for batch := range deployBatches {
		if err := each(workers, func(p *process) error { return p.tell(orderRestart + strconv.Itoa(batch)) }); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
	}
	ok, summary := c.finish()
	perPartition := float64(moves+sum(workers, starts)) / float64(r.size)
	r.figure("deploy", "%.2f moves a partition in %.0f s; %s %s", perPartition, time.Since(began).Seconds(), summary,
		r.limit(ok && perPartition <= 2.2, "at most 2.2, and none fails"))
	return nil
}

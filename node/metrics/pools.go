package metrics

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/pool"
)

// poolSource reports each pool on the node that leads its planner, because describing a pool reads
// all of its locks. Every node reports a pool that has no planner.
func poolSource() *source {
	var (
		partitions = gauge("oarlock_pool_partitions", "Partitions of a pool.", "pool", "state")
		workers    = gauge("oarlock_pool_workers", "Workers of a pool.", "pool", "state")
		load       = gauge("oarlock_pool_load", "Load per second that a pool's workers report.", "pool")
		imbalance  = gauge("oarlock_pool_load_imbalance", "The busiest worker's load divided by its share.", "pool")
	)
	describe := func(plan pool.Plan) (samples []prometheus.Metric) {
		var held, unassigned float64
		for _, a := range plan.Partitions {
			held, unassigned = held+oneIf(a.Worker != "" && a.Holder == a.Worker), unassigned+oneIf(a.Worker == "")
		}
		for _, state := range []pool.WorkerState{pool.WorkerActive, pool.WorkerLeaving, pool.WorkerRestarting} {
			count := 0.0
			for _, w := range plan.Workers {
				count += oneIf(w.State == state)
			}
			samples = append(samples, workers.sample(count, plan.Name, string(state)))
		}
		total, ratio := poolLoad(plan.Workers)
		return append(samples, load.sample(total, plan.Name), imbalance.sample(ratio, plan.Name),
			partitions.sample(held, plan.Name, "held"), partitions.sample(unassigned, plan.Name, "unassigned"),
			partitions.sample(float64(len(plan.Partitions))-held-unassigned, plan.Name, "moving"))
	}
	readPool := func(ctx context.Context, n *node.Node, name string) ([]prometheus.Metric, error) {
		planner, err := pool.PlannerOf(ctx, n, name)
		if err != nil || planner != "" && planner != n.ID() {
			return nil, err
		}
		plan, err := pool.Describe(ctx, n, name)
		if err != nil {
			return nil, err
		}
		return describe(plan), nil
	}
	read := func(ctx context.Context, n *node.Node) ([]prometheus.Metric, error) {
		names, err := pool.Names(ctx, n)
		samples, errs := syncx.TryMap(names, func(name string) ([]prometheus.Metric, error) { return readPool(ctx, n, name) })
		return slices.Concat(samples...), errors.Join(append(errs, err)...)
	}
	return &source{name: "pools", families: []family{partitions, workers, load, imbalance}, read: read}
}

// poolLoad returns the total load, and the busiest worker's load divided by its share by weight.
// That ratio is 1 without load.
func poolLoad(workers []pool.Worker) (total, ratio float64) {
	var weight, most float64
	for _, w := range workers {
		own := float64(max(w.Weight, 1))
		total, weight, most = total+w.Load, weight+own, max(most, w.Load/own)
	}
	if total == 0 {
		return 0, 1
	}
	return total, most * weight / total
}

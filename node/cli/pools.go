package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
)

func (a *app) poolsCommand() *cobra.Command {
	return group("pools", "Show pools, their workers and their partitions",
		a.remote(&cobra.Command{Use: "list", Short: "List the pools"}, listPools),
		a.remote(&cobra.Command{
			Use: "show NAME", Short: "Show a pool's workers, and the partitions that wait or are busiest",
			Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(poolNames),
		}, showPool),
		a.remote(&cobra.Command{
			Use: "partitions NAME [KEY]", Short: "List a pool's partitions, or find that of a key",
			Args: cobra.RangeArgs(1, 2), ValidArgsFunction: a.completeFirst(poolNames),
		}, listPartitions))
}

func listPools(r *run) error {
	all, err := ask(r, r.client.Pools)
	if err != nil {
		return err
	}
	err = r.result(all.Items, func() {
		t := r.out.table("NAME PARTITIONS WORKERS UNASSIGNED MOVING PLANNER")
		for _, p := range all.Items {
			t.row(p.Name, p.Partitions, len(p.Workers), p.Unassigned, p.Moving, p.Planner)
		}
		r.end(t, "No pools.")
	})
	if err == nil && all.Incomplete != "" {
		err = fmt.Errorf("the result is incomplete: %s", all.Incomplete)
	}
	for _, p := range all.Items {
		if err == nil {
			err = unknownHolders(p.Unavailable)
		}
	}
	return err
}

func showPool(r *run) error {
	all, err := ask(r, r.client.Pools)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all.Items, func(p admin.Pool) bool { return p.Name == r.arg(0) })
	if i < 0 && all.Incomplete != "" {
		return fmt.Errorf("pool %q may be in a shard that does not answer: %s", r.arg(0), all.Incomplete)
	} else if i < 0 {
		return fmt.Errorf("pool %q: %w", r.arg(0), node.ErrNotFound)
	}
	p := all.Items[i]
	err = r.result(p, func() {
		r.out.line("%v has %v: %v unassigned, %v moving.\n", p.Name, count(p.Partitions, "partition"), p.Unassigned, p.Moving)
		t := r.out.table("WORKER STATE ZONE WEIGHT MAX ASSIGNED HELD LOAD/S")
		for _, w := range p.Workers {
			t.row(w.Name, w.State, w.Zone, w.Weight, orNone(w.Max), w.Assigned, w.Held, rate(w.Load))
		}
		r.end(t, "No workers.")
		if len(p.Pending) > 0 {
			r.out.line("\nFirst partitions that wait:")
			printPartitions(r, p.Pending)
		}
		if len(p.Busiest) > 0 {
			r.out.line("\nBusiest partitions:")
			printPartitions(r, p.Busiest)
		}
	})
	if err != nil {
		return err
	}
	return unknownHolders(p.Unavailable)
}

func listPartitions(r *run) error {
	page, err := ask(r, func(ctx context.Context) (admin.Page[admin.Partition], error) {
		return r.client.Partitions(ctx, r.arg(0), r.arg(1))
	})
	if err == nil {
		err = r.result(page.Items, func() { printPartitions(r, page.Items) })
	}
	if err != nil {
		return err
	}
	return unknownHolders(page.Unavailable)
}

func printPartitions(r *run, partitions []admin.Partition) {
	t := r.out.table("PARTITION SHARD WORKER REASON HOLDER TOKEN LOAD/S")
	for _, p := range partitions {
		t.row(p.Partition, p.Shard, p.Worker, p.Reason, p.Holder, orNone(p.Token), rate(p.Load))
	}
	t.flush()
}

func rate(load float64) string { return fmt.Sprintf("%.1f", load) }

func unknownHolders(shards []int) error {
	if len(shards) == 0 {
		return nil
	}
	return fmt.Errorf("some holders are unknown: no answer from %s", base.ShardList(shards))
}

func poolNames(ctx context.Context, c *admin.Client, _ string) []string {
	all, _ := c.Pools(ctx)
	return namesOf(all.Items, func(p admin.Pool) string { return p.Name })
}

package pool

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// This file balances small pools against each other. Each pool is balanced to within one partition
// for each worker, but without it the same workers would get the odd partitions of every pool.

const (
	// askSurplus is the question for assign.Worker.Surplus. The answer is a JSON number.
	askSurplus = "surplus"
	// spreadLock makes the planners of all pools take turns. Otherwise they would all choose the same
	// idle worker.
	spreadLock = indexPrefix + "spread"
	// A pool is small if it has fewer than smallPool partitions per worker. In a larger pool, one
	// extra partition hardly changes a worker's load.
	smallPool = 10
	// A planner compares the pools spreadRounds times after each change of its pool, with spreadPause
	// before each round, because the other planners react to the same change.
	spreadRounds = 3
	spreadPause  = 2 * time.Second
)

// A workerSet has each running *worker of a node as a key.
type workerSet struct{ sync.Map }

func (p *Pool) localWorkers() *workerSet { return bridge.State[workerSet](p.n) }

// surplusElsewhere returns how many partitions more than its exact share this node has in its other
// small pools.
func (w *worker) surplusElsewhere() (sum float64) {
	members := slices.Values(slices.Collect(w.n.Members()))
	for key := range w.localWorkers().Range {
		if other := key.(*worker); other != w {
			if v := other.view.Load(); v.small() {
				sum += assign.Surplus(v.planInput(v.tiers(members)), w.n.ID())
			}
		}
	}
	return sum
}

func (v *view) small() bool { return len(v.workers) > 1 && v.Partitions < smallPool*len(v.workers) }

// spread moves the pool's odd partitions to the workers with the fewest of other pools, whenever
// the pool has changed and come to rest. It runs until ctx ends.
func (w *worker) spread(ctx context.Context, lead *node.Leadership) {
	for rounds := 0; ctx.Err() == nil; {
		changed, tiers := w.viewChanged.Next(), w.tiersChanged.Next()
		var due <-chan time.Time
		if rounds < spreadRounds {
			due = time.After(spreadPause)
		}
		select {
		case <-changed:
			rounds = 0
		case <-tiers:
			rounds = 0
		case <-due:
			rounds++
			if err := w.spreadOnce(ctx, lead); err != nil {
				w.log.Debug("cannot balance the pool against other pools", "err", err)
			}
		case <-ctx.Done():
		}
	}
}

// spreadOnce looks first without the lock, so that balanced pools write nothing to the log.
func (w *worker) spreadOnce(ctx context.Context, lead *node.Leadership) error {
	v := w.view.Load()
	if !v.small() {
		return nil
	}
	if in, err := w.inputWithSurplus(ctx, v); err != nil || len(assign.Plan(in)) == 0 {
		return err
	}
	lock, err := w.n.Shard(spreadLock).Lock(ctx, spreadLock, nil)
	if err != nil {
		return err
	}
	defer w.unlock(lock)
	in, err := w.inputWithSurplus(ctx, v)
	if err != nil || w.view.Load() != v {
		return err
	}
	err = w.store(ctx, lead, v, in)
	syncx.Sleep(ctx, gather) // The workers should see this step before the next planner asks them.
	return err
}

// inputWithSurplus returns the planner's input with the surpluses. It fails during a rollout, and
// while a worker runs a release that cannot answer.
func (w *worker) inputWithSurplus(ctx context.Context, v *view) (assign.Input, error) {
	in := w.planInput(v)
	if slices.ContainsFunc(in.Workers, func(x assign.Worker) bool { return x.State != assign.Active }) {
		return in, errors.New("a worker is leaving or restarting")
	}
	return in, w.askSurpluses(ctx, in.Workers)
}

// askSurpluses fills in the surplus of each fit worker.
func (w *worker) askSurpluses(ctx context.Context, workers []assign.Worker) error {
	ctx, cancel := context.WithTimeout(ctx, bridge.Allow(w.n, reportTimeout))
	defer cancel()
	var asking errgroup.Group
	asking.SetLimit(maxAsking)
	for i, x := range workers {
		if x.Tier != assign.TierFit {
			continue
		}
		asking.Go(func() error { // Stops at the timeout.
			answer, err := w.n.Ask(ctx, x.ID, string(w.keys), []byte(askSurplus))
			if err != nil {
				return err
			}
			return json.Unmarshal(answer, &workers[i].Surplus)
		})
	}
	return asking.Wait()
}

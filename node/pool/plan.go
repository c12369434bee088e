package pool

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// shardTimeout is how long Describe waits for the locks of one shard.
const shardTimeout = 3 * time.Second

// A Reason says why the planner last moved a partition, or why the partition has no worker.
type Reason string

// The reasons.
const (
	ReasonNoWorkers    Reason = "no_workers"    // the pool has no worker to plan for
	ReasonNoRoom       Reason = "no_room"       // every worker has reached its OwnOptions.Max
	ReasonPlaced       Reason = "placed"        // the partition had no worker
	ReasonWorkerFailed Reason = "worker_failed" // the previous worker was gone
	ReasonWorkerLeft   Reason = "worker_left"   // the previous worker was leaving, draining or unfit
	ReasonCount        Reason = "count"         // the previous worker had more than its share of partitions
	ReasonLoad         Reason = "load"          // the previous worker had more than its share of the load
	ReasonSplit        Reason = "split"         // the partition stayed with its worker in a doubling
	ReasonMax          Reason = "max"           // the previous worker had more than its OwnOptions.Max
)

// A Plan describes a pool: where each partition belongs and why, and who holds it now. Its parts are
// read one after another, so it is not an atomic snapshot.
type Plan struct {
	Name string `json:"name"`
	// Planner is the UUID of the worker that leads the planner, or "".
	Planner    string       `json:"planner,omitempty"`
	Workers    []Worker     `json:"workers"`    // sorted by name
	Partitions []Assignment `json:"partitions"` // by index
	// Unavailable lists the shards that did not answer. Their partitions show no holder.
	Unavailable []int `json:"unavailable,omitempty"`
}

// A Worker is a node that runs [Pool.Own].
type Worker struct {
	ID     string      `json:"id"`
	Name   string      `json:"name"`
	Zone   string      `json:"zone,omitempty"`
	Weight int         `json:"weight"`
	Max    int         `json:"max,omitempty"`
	State  WorkerState `json:"state"`
	// Assigned and Held count the partitions that the worker should hold and that it does hold.
	Assigned int `json:"assigned"`
	Held     int `json:"held"`
	// Load is the sum of the loads of its assigned partitions.
	Load float64 `json:"load"`
}

// An Assignment describes one partition. It is moving while Holder differs from Worker.
type Assignment struct {
	Partition int `json:"partition"`
	Shard     int `json:"shard"`
	// Worker is the UUID of the node that should hold the partition, or "".
	Worker string `json:"worker,omitempty"`
	Reason Reason `json:"reason"`
	// Holder is the UUID of the node that has the partition's lock, or "". Token is its token.
	Holder string     `json:"holder,omitempty"`
	Token  node.Token `json:"token,omitempty"`
	// Load is the planner's estimate of the load per second. It is zero without [OwnOptions.Load],
	// and if the planner did not answer.
	Load float64 `json:"load,omitempty"`
}

// For returns the assignment of a key's partition. It is zero for a zero Plan.
func (p Plan) For(key string) Assignment {
	if len(p.Partitions) == 0 {
		return Assignment{}
	}
	return p.Partitions[partitionOf(xxhash.Sum64String(key), len(p.Partitions)).index]
}

// Plan calls [Describe] for this pool.
func (p *Pool) Plan(ctx context.Context) (Plan, error) { return Describe(ctx, p.n, p.name) }

// Describe returns the plan of the named pool, on any node and without opening the pool. It reads
// every partition's lock, so call it every few seconds at most.
//
// It returns node.ErrNotFound if there is no such pool, and node.ErrNoQuorum if the shard with the
// pool's records does not answer. It can also fail with node.ErrInvalid or node.ErrClosed.
func Describe(ctx context.Context, n *node.Node, name string) (Plan, error) {
	var v *view
	err := validate(n, name)
	if err == nil {
		v, err = readView(ctx, n, name)
	}
	if err != nil {
		return Plan{}, fmt.Errorf("describe pool %.200q: %w", name, err)
	}
	plan := Plan{Name: name, Partitions: v.assignments(countShards(n))}
	var reading sync.WaitGroup
	reading.Go(func() { plan.readLoads(ctx, n) }) // Stops at its timeout.
	plan.readHolders(ctx, n)
	reading.Wait()
	plan.Workers = v.summarize(plan.Partitions)
	return plan, nil
}

func (v *view) assignments(shards int) []Assignment {
	reasons := [...]Reason{
		assign.NoRoom: ReasonNoRoom, assign.Placed: ReasonPlaced, assign.Failed: ReasonWorkerFailed,
		assign.Left: ReasonWorkerLeft, assign.Count: ReasonCount, assign.Load: ReasonLoad,
		assign.Split: ReasonSplit, assign.OverCap: ReasonMax,
	}
	assignments := make([]Assignment, v.Partitions)
	for index, slot := range v.table.Resized(v.Partitions) {
		a := Assignment{Partition: index, Shard: v.shardOf(index, shards), Worker: slot.Worker, Reason: reasons[slot.Reason]}
		if len(v.workers) == 0 {
			a.Worker, a.Reason = "", ReasonNoWorkers
		}
		assignments[index] = a
	}
	return assignments
}

// readHolders fills in the holders, and the shards that did not answer.
func (p *Plan) readHolders(ctx context.Context, n *node.Node) {
	ctx, cancel := context.WithTimeout(ctx, bridge.Allow(n, shardTimeout))
	defer cancel()
	prefix, failed := keyspaceOf(p.Name).locks(len(p.Partitions)), make([]bool, countShards(n)+1)
	var reading sync.WaitGroup
	for shard := range n.Shards() {
		reading.Go(func() { // Stops at the timeout.
			for info, err := range shard.Locks(ctx, prefix) {
				failed[shard.ID()] = err != nil
				index, err := strconv.Atoi(strings.TrimPrefix(info.Name, prefix))
				badIndex := err != nil || index < 0 || index >= len(p.Partitions)
				if badIndex || len(info.Holders) == 0 {
					continue
				}
				if a := &p.Partitions[index]; a.Shard == shard.ID() {
					a.Holder, a.Token = info.Holders[0].Member.ID, info.Holders[0].Token
				}
			}
		})
	}
	reading.Wait()
	for shard, failed := range failed {
		if failed {
			p.Unavailable = append(p.Unavailable, shard)
		}
	}
}

// readLoads fills in the planner and its estimates, as far as they can be had in time.
func (p *Plan) readLoads(ctx context.Context, n *node.Node) {
	ctx, cancel := context.WithTimeout(ctx, bridge.Allow(n, reportTimeout))
	defer cancel()
	p.Planner, _ = PlannerOf(ctx, n, p.Name)
	if p.Planner == "" {
		return
	}
	if report, err := askReport(ctx, n, p.Planner, keyspaceOf(p.Name), askEstimates); err == nil && report.Size == len(p.Partitions) {
		for _, rate := range report.Rates {
			p.Partitions[rate.Partition].Load = float64(rate.Load)
		}
	}
}

func (v *view) summarize(assignments []Assignment) []Worker {
	workers := make([]Worker, 0, len(v.workers))
	for id, r := range v.workers {
		workers = append(workers, Worker{ID: id, Name: r.Name, Zone: r.Zone, Weight: r.Weight, Max: r.Max, State: r.State})
	}
	slices.SortFunc(workers, func(a, b Worker) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	byID := make(map[string]*Worker, len(workers))
	for i := range workers {
		byID[workers[i].ID] = &workers[i]
	}
	for _, a := range assignments {
		if w := byID[a.Worker]; w != nil {
			w.Assigned++
			w.Load += a.Load
		}
		if w := byID[a.Holder]; w != nil {
			w.Held++
		}
	}
	return workers
}

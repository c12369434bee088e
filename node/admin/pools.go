package admin

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/pool"
)

// listedPartitions is how many partitions each list of a Pool has at most.
const listedPartitions = 10

// A Pool summarizes a pool of package pool; see [pool.Plan].
type Pool struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	// Unassigned counts the partitions without a worker, and Moving those that their worker does not
	// hold yet.
	Unassigned int          `json:"unassigned"`
	Moving     int          `json:"moving"`
	Planner    string       `json:"planner,omitempty"` // a node's name
	Workers    []PoolWorker `json:"workers"`
	// Pending has the first partitions that are unassigned or moving, and Busiest those with the
	// most load.
	Pending []Partition `json:"pending"`
	Busiest []Partition `json:"busiest"`
	// Unavailable lists the shards that did not answer. Their partitions count as moving.
	Unavailable []int `json:"unavailable,omitempty"`
}

// A PoolWorker is a worker of a pool.
type PoolWorker = pool.Worker

// A Partition is a partition of a pool; see [pool.Assignment]. Worker and Holder are nodes' names.
type Partition struct {
	Partition int        `json:"partition"`
	Shard     int        `json:"shard"`
	Worker    string     `json:"worker,omitempty"`
	Reason    string     `json:"reason"`
	Holder    string     `json:"holder,omitempty"`
	Token     node.Token `json:"token,omitempty,string"`
	Load      float64    `json:"load"`
}

// Pools lists the pools of the cluster, sorted by name.
type Pools struct {
	Items []Pool `json:"items"`
	// Incomplete says why pools may be missing. It is empty if the list is complete.
	Incomplete string `json:"incomplete,omitempty"`
}

// Pools returns a summary of all pools.
func (c *Client) Pools(ctx context.Context) (Pools, error) { return get[Pools](ctx, c, "pools", nil) }

// Partitions returns all partitions of a pool in one page. If key is not empty, it returns only the
// partition of that key.
func (c *Client) Partitions(ctx context.Context, name, key string) (Page[Partition], error) {
	query := url.Values{"pool": {name}}
	if key != "" {
		query.Set("key", key)
	}
	return get[Page[Partition]](ctx, c, "partitions", query)
}

func (c *call) pools() (Pools, error) {
	return c.poolSummary.get(c.ctx(), func(ctx context.Context) (Pools, error) {
		plans, err := c.poolPlans(ctx)
		if plans == nil {
			return Pools{}, err
		}
		all := Pools{Items: []Pool{}}
		for _, plan := range plans {
			all.Items = append(all.Items, c.summarizePool(plan))
		}
		if err != nil {
			all.Incomplete = errorOf(err).Message
		}
		return all, nil
	})
}

// poolPlans returns the plans that can be read, and the first error. The plans are nil only if the
// pools cannot even be listed.
func (c *call) poolPlans(ctx context.Context) ([]pool.Plan, error) {
	listing, cancel := context.WithTimeout(ctx, c.allow(surveyTimeout/2))
	defer cancel()
	names, err := pool.Names(listing, c.node)
	if err != nil && len(names) == 0 {
		return nil, err
	}
	ctx, cancel = context.WithTimeout(ctx, c.allow(surveyTimeout))
	defer cancel()
	plans, errs := syncx.TryMap(names, func(name string) (pool.Plan, error) { return pool.Describe(ctx, c.node, name) })
	return slices.DeleteFunc(plans, func(p pool.Plan) bool { return p.Name == "" }), cmp.Or(err, cmp.Or(errs...))
}

func (c *call) summarizePool(plan pool.Plan) Pool {
	label := c.workerLabels(plan)
	p := Pool{
		Name: plan.Name, Partitions: len(plan.Partitions), Planner: label(plan.Planner), Workers: plan.Workers,
		Pending: []Partition{}, Busiest: []Partition{}, Unavailable: plan.Unavailable,
	}
	for _, a := range plan.Partitions {
		switch {
		case a.Worker == "":
			p.Unassigned++
		case a.Holder != a.Worker:
			p.Moving++
		default:
			continue
		}
		if len(p.Pending) < listedPartitions {
			p.Pending = append(p.Pending, partitionOf(a, label))
		}
	}
	slices.SortStableFunc(plan.Partitions, func(a, b pool.Assignment) int { return cmp.Compare(b.Load, a.Load) })
	for _, a := range plan.Partitions[:min(len(plan.Partitions), listedPartitions)] {
		if a.Load > 0 {
			p.Busiest = append(p.Busiest, partitionOf(a, label))
		}
	}
	return p
}

func (c *call) partitions() (Page[Partition], error) {
	name := c.required("pool")
	if c.err != nil {
		return Page[Partition]{}, c.err
	}
	plan, err := pool.Describe(c.ctx(), c.node, name)
	if err != nil {
		return Page[Partition]{}, err
	}
	assignments, label := plan.Partitions, c.workerLabels(plan)
	if c.query.Has("key") {
		assignments = []pool.Assignment{plan.For(c.query.Get("key"))}
	}
	page := Page[Partition]{Unavailable: plan.Unavailable}
	for _, a := range assignments {
		page.Items = append(page.Items, partitionOf(a, label))
	}
	return page, nil
}

// workerLabels returns a function that gives a node's name, or else its UUID.
func (c *call) workerLabels(plan pool.Plan) func(id string) string {
	names := map[string]string{}
	for m := range c.node.Members() {
		names[m.ID] = m.Name
	}
	for _, w := range plan.Workers {
		names[w.ID] = w.Name
	}
	return func(id string) string { return cmp.Or(names[id], id) }
}

func partitionOf(a pool.Assignment, label func(string) string) Partition {
	return Partition{
		Partition: a.Partition, Shard: a.Shard, Worker: label(a.Worker), Reason: string(a.Reason),
		Holder: label(a.Holder), Token: a.Token, Load: a.Load,
	}
}

package router

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"strconv"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/admission"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// itemsPerCall is the number of listed items that cost as much as a small call.
	itemsPerCall = 16
	// firstPageCost is the assumed cost of a page until the shard has returned one.
	firstPageCost = 8
	// pageLanes is the number of lanes over which the prefixes of a shard are spread.
	pageLanes = 8
)

// queues admit the users' requests to all shards. Each kind has its own delays, and so its own limit.
type queues struct{ writes, reads, pages *admission.Queue }

func newQueues(refusals *base.Refusals) queues {
	return queues{
		writes: admission.New(admission.ForShards("writes"), refusals),
		reads:  admission.New(admission.ForShards("reads"), refusals),
		pages:  admission.New(admission.ForPages(), refusals),
	}
}

// AdmitWrite waits until the node has room for a write, as admission.Queue.Enter does.
func (r *Router) AdmitWrite(ctx context.Context, c admission.Call) (*admission.Ticket, error) {
	return r.admit(ctx, r.set.queues.writes, c)
}

// FloodsWrite reports whether a flood would make AdmitWrite refuse a write of the key.
func (r *Router) FloodsWrite(ctx context.Context, key string) bool {
	return r.set.queues.writes.Floods(ctx, admission.Call{Lane: admission.LaneID{Group: int(r.Local.ID)}, KeyHash: xxhash.Sum64String(key)})
}

// RefuseWrite returns the error for such a write.
func (r *Router) RefuseWrite(ctx context.Context) error { return r.set.queues.writes.Refuse(ctx) }

// Read asks the owner for a record, once the node has room.
func (r *Router) Read(ctx context.Context, q *wire.Read) (*wire.ReadResult, error) {
	ticket, err := r.admit(ctx, r.set.queues.reads, admission.Call{Cost: r.readCost.estimate(1), KeyHash: xxhash.Sum64(q.GetKey())})
	if err != nil {
		return nil, admission.Wrap("get", string(q.GetKey()), err)
	}
	reply, _, err := r.Ask(ctx, "get", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Read{Read: q}})
	ticket.Leave(err == nil)
	if reply.GetRead().GetMustYield() { // The wait takes no room from other reads, and is no sign of load.
		q.Yields = true
		reply, _, err = r.Ask(ctx, "get", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Read{Read: q}})
	}
	if err == nil {
		r.readCost.observe(admission.CostOf(len(reply.GetRead().GetRecord().GetValue())))
	}
	return reply.GetRead(), err
}

// AskForPage asks the owner for a page of a listing. A first page waits until the node has room. A page
// that continues a listing does not, because a refusal would waste the earlier pages.
func (r *Router) AskForPage(ctx context.Context, what string, q *wire.OwnerRequest, continues bool) (*wire.OwnerReply, error) {
	cost := r.pageCost.estimate(firstPageCost)
	lane := admission.LaneID{Name: strconv.FormatUint(xxhash.Sum64(q.GetListRecords().GetTo())%pageLanes, 10)}
	ticket, err := r.admit(ctx, r.set.queues.pages, admission.Call{Cost: cost, Lane: lane, Continues: continues})
	if err != nil {
		return nil, admission.Wrap(what, "", err)
	}
	if cost > firstPageCost && r.Local.Serving() != nil {
		// A local scan never blocks. Other listings would pile up in Go's scheduler instead of the queue.
		runtime.Gosched()
	}
	reply, _, err := r.Ask(ctx, what, q)
	ticket.Leave(err == nil)
	if err == nil {
		items := len(reply.GetRecords().GetRecords()) + len(reply.GetLocks().GetLocks()) + len(reply.GetJobs().GetJobs())
		r.pageCost.observe(admission.CostOf(reply.SizeVT()) + items/itemsPerCall)
	}
	return reply, err
}

func (r *Router) admit(ctx context.Context, q *admission.Queue, c admission.Call) (*admission.Ticket, error) {
	if r.Local.ID == 0 { // Only the library uses the system shard.
		return nil, nil
	}
	c.Lane.Group = int(r.Local.ID)
	c.Attempt = r.rt.AttemptTimeout()
	ticket, err := q.Enter(ctx, c)
	if err != nil && !admission.IsRefusal(err) {
		err = fmt.Errorf("shard %d: %w", r.Local.ID, err)
	}
	return ticket, err
}

// replyCost is the moving average of the cost of a shard's replies, which is unknown in advance.
type replyCost struct{ average atomic.Int64 }

func (c *replyCost) estimate(initial int) int { return cmp.Or(int(c.average.Load()), initial) }

func (c *replyCost) observe(cost int) { c.average.Store(int64(3*c.estimate(cost)+cost) / 4) }

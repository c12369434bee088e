package task

import (
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// A registration is the ephemeral record of a node that runs a set with PerKey.
type registration struct {
	Session node.Token `json:"session"`
	Leaving bool       `json:"leaving,omitempty"` // the node's keys should move away
	// Restriction is set while the tasks fail on the node.
	Restriction assign.Restriction `json:"restriction,omitzero"`
}

func (r registration) stays() bool { return !r.Leaving }

// A storedAssignment is an assignment with the revision of its record.
type storedAssignment struct {
	taskstore.Assignment
	revision node.Revision
	// displacedFrom is the worker whose departure has brought the key to its holder, if this node saw that.
	displacedFrom string
}

// followedBy returns the state of the record after a write, given the workers at that time.
func (s storedAssignment) followedBy(a taskstore.Assignment, revision node.Revision, workers map[string]registration) storedAssignment {
	next := storedAssignment{Assignment: a, revision: revision}
	switch former, registered := workers[s.Holder]; {
	case a.Holder == s.Holder:
		next.displacedFrom = s.displacedFrom
	case !registered || former.Leaving:
		next.displacedFrom = s.Holder
	}
	return next
}

// A plan is a node's copy of the registrations and assignments of a set with PerKey. It only tells
// nodes which locks to request and where to send requests. A stale plan can delay a key, but not
// run it twice.
type plan struct {
	set            *localSet
	changed        syncx.Notifier
	workersChanged syncx.Notifier
	follower       atomic.Pointer[worker] // nil unless this node runs the set

	mu          sync.RWMutex // guards the fields below
	revision    node.Revision
	workers     map[string]registration // by node UUID
	workerIDs   []string                // the sorted keys of workers
	assignments map[string]storedAssignment
	held        map[string]int // the number of keys of each holder
}

func newPlan(s *localSet) *plan {
	p := &plan{set: s}
	p.reset()
	return p
}

func (p *plan) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.workersChanged.Notify()
	p.revision, p.workerIDs = 0, nil
	p.workers, p.assignments, p.held = map[string]registration{}, map[string]storedAssignment{}, map[string]int{}
}

// follow keeps the plan up to date until ctx ends.
func (p *plan) follow(ctx context.Context) {
	_ = p.set.retry(ctx, "watch the plan", func(ctx context.Context) error {
		p.reset()
		for e, err := range p.set.store.PlanShard().Watch(ctx, keyspace.TaskPlan(p.set.name), &node.WatchOptions{Initial: true, Relist: true}) {
			if err != nil {
				return err
			}
			key := p.apply(e)
			if w := p.follower.Load(); key != "" && w != nil {
				w.followAssignment(key)
			}
			if !e.More {
				p.changed.Notify()
			}
		}
		return nil
	})
}

// apply applies an event, and returns the key whose assignment has changed, if any.
func (p *plan) apply(e node.Event) (key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !e.More {
		p.revision = e.Revision
	}
	if id, ok := strings.CutPrefix(e.Record.Key, keyspace.TaskWorkers(p.set.name)); ok {
		var r registration
		delete(p.workers, id)
		if e.Type == node.EventPut && json.Unmarshal(e.Record.Value, &r) == nil {
			p.workers[id] = r
		}
		p.workerIDs = slices.Sorted(maps.Keys(p.workers))
		p.workersChanged.Notify()
	}
	key, ok := strings.CutPrefix(e.Record.Key, keyspace.TaskAssignments(p.set.name))
	if !ok {
		return ""
	}
	a := taskstore.ParseAssignment(e.Record.Value)
	p.recordLocked(key, e, a)
	stored := p.assignments[key].followedBy(a, e.Record.Mod, p.workers)
	if former, ok := p.assignments[key]; ok {
		delete(p.assignments, key)
		p.held[former.Holder]--
		if p.held[former.Holder] == 0 {
			delete(p.held, former.Holder)
		}
	}
	if e.Type == node.EventPut {
		p.assignments[key] = stored
		p.held[a.Holder]++
	}
	return key
}

func (p *plan) assignment(key string) storedAssignment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.assignments[key]
}

// keys returns the keys that have an assignment.
func (p *plan) keys() []string {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.Collect(maps.Keys(p.assignments))
}

// heldBy returns the number of keys whose holder is the given node.
func (p *plan) heldBy(id string) int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.held[id]
}

// reassign stores changes through a view of the plan's shard, and waits until the plan has them. If any
// of the records has changed meanwhile, it stores nothing, and waits briefly for the plan to advance.
func (p *plan) reassign(ctx context.Context, shard *node.Shard, changes []reassignment) error {
	var txn node.Txn
	for _, c := range changes {
		name := keyspace.TaskAssignments(p.set.name) + c.key
		op := node.DeleteOp(name)
		if c.next.Holder != "" {
			op = node.PutOp(name, c.next.Encode(), nil)
		}
		txn.If = append(txn.If, node.ModIs(name, c.revision))
		txn.Then = append(txn.Then, op)
	}
	changed := p.changed.Next()
	result, err := shard.Txn(ctx, txn)
	if err != nil {
		return err
	}
	if !result.Succeeded {
		syncx.SleepOrWake(ctx, changed, retryInterval)
		return nil
	}
	return p.awaitRevision(ctx, result.Revision)
}

// awaitRevision waits until the plan has reached a revision. It fails if ctx ends first.
func (p *plan) awaitRevision(ctx context.Context, revision node.Revision) error {
	for {
		changed := p.changed.Next()
		p.mu.RLock()
		reached := p.revision >= revision
		p.mu.RUnlock()
		if reached {
			return nil
		}
		if err := syncx.Await(ctx, changed); err != nil {
			return err
		}
	}
}

// registrations returns a copy of the registrations.
func (p *plan) registrations() map[string]registration {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return maps.Clone(p.workers)
}

// ownRegistration returns this node's registration, and the plan's revision.
func (p *plan) ownRegistration() (registration, node.Revision) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.workers[p.set.n.ID()], p.revision
}

// anyStays reports whether some worker is not leaving.
func (p *plan) anyStays() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.ContainsFunc(p.workerIDs, func(id string) bool { return p.workers[id].stays() })
}

// Candidates returns the key's holder, and a random worker that may have a newer plan. Any worker can
// answer for a key without a holder, so the key's hash chooses the first candidate then.
func (p *plan) Candidates(key string) []string {
	p.mu.RLock()
	defer p.mu.RUnlock()
	first, count := p.assignments[key].Holder, len(p.workerIDs)
	if count == 0 {
		return []string{first}
	}
	if first == "" {
		first = p.workerIDs[groupOf(key, count)]
	}
	return []string{first, p.workerIDs[rand.IntN(count)]}
}

func (p *plan) Group(key string) int     { return int(xxhash.Sum64String(key)) }
func (p *plan) Served(string, string)    {}
func (p *plan) Changed() <-chan struct{} { return p.changed.Next() }

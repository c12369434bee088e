package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// foundingTick is how often a node without a cluster tries to join or bootstrap one.
	foundingTick = 250 * time.Millisecond
	// lastRefusal is the maximum backoff before a node whose plans were refused proposes another.
	lastRefusal = time.Minute
	// firstLook is how long after its start a node waits to hear from every address in Config.Join
	// before it joins a cluster. It also limits how long the node spends asking those addresses for
	// their cluster.
	firstLook = 3 * time.Second
)

// founding makes a node without a cluster join or bootstrap one. It also guards the stored identity
// while the node runs.
//
// Every node of a bootstrap plan stores the plan before any of them starts. A node stores one plan
// at a time, never renounces it, and durably refuses every other. It drops its plan only after one
// of the plan's nodes has durably refused it, because the plan can then never be completed. If
// Config.Bootstrap is more than half of the nodes that set it, any two complete plans would share a
// node, so at most one is completed.
type founding struct {
	n *Node

	mu     diskMutex // mu guards the identity and the plan of the data directory, and orders their writes.
	logged string    // the last blocking reason that was logged

	// saved caches the stored plan, so that reading it does not wait for the disk. It is nil until
	// first needed.
	saved atomic.Pointer[standing]

	// Only the bootstrap goroutine uses the fields below.
	pause time.Duration // backoff after the next refusal
	next  time.Time     // earliest time of the next proposal
}

// A diskMutex is a mutex that is held across disk writes, which may hang. Waiters block on a
// channel, so that virtual time can advance in tests.
type diskMutex struct {
	once sync.Once
	held chan struct{} // contains an element while the mutex is held
}

// Lock blocks until it has acquired the mutex.
func (m *diskMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock releases the mutex.
func (m *diskMutex) Unlock() { <-m.held }

// live bootstraps, joins or rejoins a cluster, and then starts this node's part of it.
func (n *Node) live() {
	plan := n.founding.run(n.life.ctx)
	if plan == nil {
		return
	}
	err := n.join(plan)
	switch {
	case errors.Is(err, membership.ErrClosed):
		// Shutdown has already left gossip, and closes whatever was opened.
	case errors.Is(err, raft.ErrDataMissing), errors.Is(err, raft.ErrStateBehind), errors.Is(err, raft.ErrForeignLog), errors.Is(err, raft.ErrOpenFailed):
		n.fail(fmt.Errorf("start replicas in Config.Dir = %q: restore the whole directory as its node left it, never an older copy, or give an empty one to start as a new node: %w", n.c.Dir, err))
	case err != nil:
		n.fail(fmt.Errorf("start replicas in Config.Dir = %q: %w", n.c.Dir, err))
	}
}

// run blocks until this node belongs to a cluster and returns that cluster's plan. It returns nil
// if ctx ends first.
func (f *founding) run(ctx context.Context) *wire.Plan {
	t := time.NewTicker(foundingTick)
	defer t.Stop()
	for {
		changed := f.n.net.gossip.Changed()
		if plan := f.step(ctx); plan != nil {
			return plan
		}
		select {
		case <-changed:
			if !sleep(ctx, foundingTick/10) { // Changes come in bursts.
				return nil
			}
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// step makes one attempt to join or bootstrap a cluster. It returns the cluster's plan, or nil if
// the node has no cluster yet.
func (f *founding) step(ctx context.Context) *wire.Plan {
	plan, founded := f.current()
	if founded {
		return plan
	}
	joined, heard := f.joinFounded(ctx)
	if joined != nil {
		return joined
	}
	if plan == nil {
		if heard {
			return nil
		}
		if f.n.c.Bootstrap == 0 {
			f.lonely("belongs to no cluster and finds none: give Join the address of a node that belongs to one, or Bootstrap to found one")
			return nil
		}
		if plan = f.propose(); plan == nil {
			return nil
		}
	}
	return f.complete(ctx, plan)
}

// current returns the stored plan, or nil if there is none, and whether it is the plan of this
// node's cluster.
func (f *founding) current() (plan *wire.Plan, founded bool) {
	s := f.saved.Load()
	if s == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		s = f.noteLocked()
	}
	return s.plan, s.founded
}

// noteLocked refreshes the cached copy of the stored plan.
func (f *founding) noteLocked() *standing {
	s := &standing{f.n.home.plan, f.n.home.id.Founded}
	f.saved.Store(s)
	return s
}

// standing is a plan and whether its cluster has been bootstrapped.
type standing struct {
	plan    *wire.Plan
	founded bool
}

// obstacle logs why bootstrap is blocked, unless the reason is the same as last time.
func (f *founding) obstacle(msg string, kv ...any) {
	key := fmt.Sprint(append([]any{msg}, kv...)...)
	f.mu.Lock()
	again := f.logged == key
	f.logged = key
	f.mu.Unlock()
	if !again {
		f.n.logAside(func() { f.n.log.Warn(msg, kv...) })
	}
}

// lonely logs why bootstrap is blocked, except in the first 10 s, when missing peers are normal.
func (f *founding) lonely(msg string, kv ...any) {
	if f.n.env.Clock.Now()-f.n.net.opened > 10*time.Second {
		f.obstacle(msg, kv...)
	}
}

// joinFounded joins the existing cluster that gossip reports. The boolean result says whether
// gossip knows of any cluster, reachable or not, in which case this node must not bootstrap one.
func (f *founding) joinFounded(ctx context.Context) (plan *wire.Plan, heard bool) {
	if len(f.founded()) > 0 && !f.awaitSeeds(ctx) {
		return nil, true
	}
	var members, gone []membership.Member
	clusters := map[string]bool{}
	for _, m := range f.founded() {
		heard = true
		if m.State == membership.Alive {
			members = append(members, m)
			clusters[m.Cluster] = true
		} else {
			gone = append(gone, m)
		}
	}
	if len(clusters) > 1 {
		if led := f.led(ctx); led != nil {
			return f.adopt(led), true
		}
		f.obstacle("sees two clusters and joins neither: give Join only addresses of one, at which its nodes run", "count", len(clusters))
		return nil, true
	}
	for _, m := range members {
		theirs, err := f.planAt(ctx, m.Addr)
		if err == nil && theirs.GetCluster() == m.Cluster && checkPlan(theirs) == nil {
			return f.adopt(theirs), true
		}
	}
	switch {
	case len(members) > 0:
		f.obstacle("knows of a cluster and cannot reach it", "peer", members[0].Name, "addr", members[0].Addr)
	case len(gone) > 0:
		f.obstacle("has heard of a cluster that is gone: start one of its nodes, or restart all nodes that have Bootstrap set to found another", "peer", gone[0].Name, "addr", gone[0].Addr, "state", gone[0].State.String())
	}
	return nil, heard
}

// founded returns the other nodes known to gossip that belong to a cluster, whether they are alive
// or gone. While there are any, this node does not bootstrap, because the disks of the absent nodes
// may be all that is left of their cluster.
//
// Gossip forgets a node an hour after it left or three days after it failed. A process that has
// just started knows of no absent nodes.
func (f *founding) founded() []membership.Member {
	return slices.DeleteFunc(f.n.net.gossip.Members(), func(m membership.Member) bool { return m.Cluster == "" || m.ID == f.n.ID() })
}

// adopt permanently makes this node a member of the plan's cluster. Any previously stored plan is
// dropped.
func (f *founding) adopt(plan *wire.Plan) *wire.Plan {
	if err := f.n.c.matches(plan); err != nil {
		f.n.fail(err)
		return nil
	}
	if plan.GetFormat() > f.n.maxFormat() {
		f.n.fail(fmt.Errorf("%w: the cluster is at format version %d and this binary speaks up to %d: run the newer binary", ErrInvalid, plan.GetFormat(), f.n.maxFormat()))
		return nil
	}
	err := f.store(func(h *home) bool {
		// From now on the node refuses every other plan, so the list is not needed.
		h.plan, h.id.Founded, h.id.Refused = plan, true, nil
		h.id.Newest = max(h.id.Newest, plan.GetFormat())
		return true
	})
	if err != nil {
		f.n.fail(fmt.Errorf("store the cluster's plan: %w", err))
		return nil
	}
	return plan
}

// store modifies the identity with the given function and saves it, if the function reports a
// change. If saving fails, the modification is rolled back.
func (f *founding) store(change func(h *home) bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.n.home
	id, plan := h.id, h.plan
	id.Refused = slices.Clone(id.Refused)
	if !change(h) {
		return nil
	}
	if err := h.save(); err != nil {
		h.id, h.plan = id, plan
		return err
	}
	f.noteLocked()
	return nil
}

// propose creates and stores a plan once enough candidates with the same Config.Bootstrap see each
// other, if this node is the proposer. The proposer is the candidate with the lowest UUID.
func (f *founding) propose() *wire.Plan {
	n := f.n
	ids, ok := f.carriers()
	if ok && len(ids) < n.c.Bootstrap {
		f.lonely("waits for more nodes with Bootstrap to found a cluster", "found", len(ids), "bootstrap", n.c.Bootstrap)
	}
	// Wait until the seeds have been tried. This node may have lost its disk while the cluster that
	// it once bootstrapped is still running.
	if len(n.c.Join) > 0 {
		select {
		case <-n.net.gossip.Sought():
			if len(f.founded()) > 0 {
				return nil
			}
		default:
			return nil
		}
	}
	if !ok || len(ids) < n.c.Bootstrap || slices.Min(ids) != n.ID() || time.Now().Before(f.next) {
		return nil
	}
	slices.Sort(ids)
	format, ok := f.common(ids[:n.c.Bootstrap])
	if !ok {
		f.obstacle("founders speak no common cluster format version: run like binaries")
		return nil
	}
	plan := newPlan(n.c, format, ids[:n.c.Bootstrap])
	stored := plan
	err := f.store(func(h *home) bool {
		if h.plan != nil { // Another node's plan came first.
			stored = h.plan
			return false
		}
		h.plan = plan
		return true
	})
	if err != nil {
		n.fail(fmt.Errorf("store founding plan: %w", err))
		return nil
	}
	n.logAside(func() {
		n.log.Info("proposes a cluster", "cluster", stored.GetCluster(), "nodes", len(stored.GetNodes()))
	})
	return stored
}

// carriers returns the nodes with which this node could bootstrap a cluster, itself included, and
// whether their settings allow bootstrapping.
func (f *founding) carriers() (ids []string, ok bool) {
	n, all := f.n, 0
	for _, m := range n.net.gossip.Members() {
		if m.Cluster != "" || m.Founder == 0 || m.State > membership.Suspect {
			continue
		}
		if m.Founder != n.c.Bootstrap {
			f.obstacle("has another Bootstrap: give all founders the same", "peer", m.Name, "theirs", m.Founder, "ours", n.c.Bootstrap)
			return nil, false
		}
		if what, theirs, ours := f.disagrees(m.Record); what != "" {
			f.obstacle("would found another cluster: give all founders the same numbers", "peer", m.Name, "setting", what, "theirs", theirs, "ours", ours)
			return nil, false
		}
		all++
		if m.State == membership.Alive {
			ids = append(ids, m.ID)
		}
	}
	if all >= 2*n.c.Bootstrap && n.c.Bootstrap > 1 {
		f.obstacle("founds no cluster: Bootstrap must be more than half of the nodes that carry it, or two clusters could be founded", "carriers", all, "bootstrap", n.c.Bootstrap)
		return nil, false
	}
	return ids, true
}

// disagrees returns the setting on which this node and another bootstrap candidate differ, or "" if
// they agree. A plan that included both would override the setting of one of them.
func (f *founding) disagrees(r membership.Record) (what string, theirs, ours int) {
	c := f.n.c
	switch {
	case int(r.Shards) != c.shards():
		return "Shards", int(r.Shards), c.shards()
	case int(r.Replicas) != c.replicas():
		return "Replicas", int(r.Replicas), c.replicas()
	}
	return "", 0, 0
}

// common returns the newest cluster format version that all the given nodes support.
func (f *founding) common(ids []string) (format uint32, ok bool) {
	low, high := uint32(minFormat), f.n.offeredFormat()
	for _, id := range ids {
		m, ok := f.n.net.gossip.Member(id)
		if !ok {
			return 0, false
		}
		low, high = max(low, m.MinVersion), min(high, m.MaxVersion)
	}
	return high, low <= high
}

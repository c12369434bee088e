package bootstrap

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// bootstrapInterval is how often a node without a cluster tries to join or bootstrap one.
	bootstrapInterval = 250 * time.Millisecond
	// maxProposalBackoff is the maximum backoff before a node whose plans were refused proposes
	// another.
	maxProposalBackoff = time.Minute
	// seedWaitTimeout is how long after its start a node waits to hear from every address in
	// Config.Join before it joins a cluster. It also limits how long the node spends asking those
	// addresses for their cluster.
	seedWaitTimeout = 3 * time.Second
)

// Bootstrapper makes a node without a cluster join or bootstrap one. It also guards the stored
// identity while the node runs.
//
// Every node of a bootstrap plan stores the plan before any of them starts. A node stores one plan
// at a time, never renounces it, and durably refuses every other. It drops its plan only after one
// of the plan's nodes has durably refused it, because the plan can then never be completed. If
// Config.Bootstrap is more than half of the nodes that set it, any two complete plans would share a
// node, so at most one is completed.
type Bootstrapper struct {
	rt    *base.Runtime
	dir   *datadir.Dir
	peers *peer.Client

	planStored chan struct{} // wakes Run when another node's plan has been stored

	blocked      atomic.Pointer[string] // why the last attempt found no cluster, if known
	loopback     atomic.Pointer[string] // the latest loopbackProblem of an isolated node
	advertiseErr atomic.Pointer[error]  // why the node cannot call itself, or nil

	// Only the goroutine in Run uses the fields below.
	reason       string        // why the current attempt is blocked
	lastWarning  string        // the last blocking reason that was logged
	backoff      time.Duration // grows with each rejected plan
	nextProposal time.Time
}

// New returns the bootstrapper of a node whose gossip is running.
func New(rt *base.Runtime, dir *datadir.Dir, peers *peer.Client) *Bootstrapper {
	return &Bootstrapper{rt: rt, dir: dir, peers: peers, planStored: make(chan struct{}, 1)}
}

// Run blocks until this node belongs to a cluster and returns that cluster's plan. It returns nil
// if ctx ends first.
func (b *Bootstrapper) Run(ctx context.Context) *wire.Plan {
	t := time.NewTicker(bootstrapInterval)
	defer t.Stop()
	sought := b.peers.Gossip.Sought()
	for {
		changed := b.peers.Gossip.Changed()
		b.reason = ""
		if plan := b.step(ctx); plan != nil {
			b.blocked.Store(nil)
			return plan
		}
		b.blocked.Store(new(b.reason))
		select {
		case <-changed:
			if !syncx.Sleep(ctx, bootstrapInterval/10) { // Changes come in bursts.
				return nil
			}
		case <-sought:
			sought = nil
		case <-b.planStored:
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// step makes one attempt to join or bootstrap a cluster. It returns the cluster's plan, or nil if
// the node has no cluster yet.
func (b *Bootstrapper) step(ctx context.Context) *wire.Plan {
	plan, bootstrapped := b.dir.Plan()
	if bootstrapped {
		return plan
	}
	joined, clusterKnown := b.joinExisting(ctx)
	if joined != nil {
		return joined
	}
	if plan == nil {
		if clusterKnown {
			return nil
		}
		if b.rt.Config.Bootstrap == 0 {
			b.warnAfterStartup("no cluster found: set Join to the address of a cluster member, or set Bootstrap to create a cluster")
			return nil
		}
		plan = b.propose(ctx)
		if plan == nil {
			return nil
		}
	}
	return b.commitPlan(ctx, plan)
}

// warnBlocked logs why bootstrap is blocked, unless the reason is the same as last time.
func (b *Bootstrapper) warnBlocked(msg string, kv ...any) {
	b.reason = describe(msg, kv)
	if b.reason != b.lastWarning {
		b.lastWarning = b.reason
		b.rt.Log.Warn(msg, kv...)
	}
}

// warnAfterStartup logs why bootstrap is blocked, except in the first 10 s, when missing peers are
// normal.
func (b *Bootstrapper) warnAfterStartup(msg string, kv ...any) {
	b.reason = describe(msg, kv)
	if b.peers.Age() > 10*time.Second {
		b.warnBlocked(msg, kv...)
	}
}

// describe formats a log message and its key/value pairs as one line.
func describe(msg string, kv []any) string {
	for i := 0; i+1 < len(kv); i += 2 {
		msg += fmt.Sprintf(", %v=%v", kv[i], kv[i+1])
	}
	return msg
}

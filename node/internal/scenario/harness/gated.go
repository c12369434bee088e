package harness

import (
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Gated is a cluster of three nodes whose Raft traffic for shard 1 passes through gates.
type Gated struct {
	*nodetest.Cluster
	t     *testing.T
	Gates [4]Gate // one per node, including a node that a test adds

	mu     sync.Mutex // guards inside
	inside [4]env.Inspector
}

// RunGated is like Run, with a Gated cluster.
func RunGated(t *testing.T, config func(int, *node.Config), f func(t *testing.T, h *Gated)) {
	t.Helper()
	RunGatedIn(t, func(int, *env.Env) {}, config, f)
}

// RunGatedIn is like RunGated, and lets setEnv modify each node's environment.
func RunGatedIn(t *testing.T, setEnv func(int, *env.Env), config func(int, *node.Config), f func(t *testing.T, h *Gated)) {
	t.Helper()
	h := &Gated{}
	o := &nodetest.Options{Config: config, Env: func(i int, e *env.Env) {
		setEnv(i, e)
		e.Raft = &h.Gates[i]
		inspect := e.Inspect
		e.Inspect = func(in env.Inspector) {
			inspect(in)
			h.mu.Lock()
			defer h.mu.Unlock()
			h.inside[i] = in
		}
	}}
	Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		h.Cluster, h.t = c, t
		f(t, h)
	})
}

// Inspector returns the inspector of node i.
func (h *Gated) Inspector(i int) env.Inspector {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.inside[i]
}

// Leads reports whether node i is the Raft leader.
func (h *Gated) Leads(i int) bool {
	leads, _ := h.Inspector(i).Leads(1)
	return leads
}

// Term returns the Raft term at node i.
func (h *Gated) Term(i int) uint64 {
	_, term := h.Inspector(i).Leads(1)
	return term
}

// Transfer moves Raft leadership without telling the owner, and waits until both nodes know. It
// repeats the request, because Raft drops one that arrives while the target has unapplied entries.
func (h *Gated) Transfer(from, to int) {
	h.t.Helper()
	var asked time.Time
	h.Await("the other node to lead", func() bool {
		if time.Since(asked) > 1200*time.Millisecond && h.Leads(from) {
			asked = time.Now()
			if err := h.Inspector(from).Transfer(1, h.Node(to).ID()); err != nil {
				h.t.Errorf("transfer: %v", err)
			}
		}
		return h.Leads(to) && !h.Leads(from)
	})
}

// DeliverLate proposes an entry through node i, like a forwarded proposal that arrives late.
func (h *Gated) DeliverLate(i int, e *fsmpb.Entry) {
	h.t.Helper()
	b, err := proto.Marshal(e)
	if err != nil {
		h.t.Fatal(err)
	}
	if err := h.Inspector(i).Propose(h.t.Context(), 1, b); err != nil {
		h.t.Fatalf("deliver the late entry: %v", err)
	}
}

// ClaimedToken returns the token of the latest claim that node i has applied.
func (h *Gated) ClaimedToken(i int) node.Token { return h.Node(i).Status().Shards[1].Token }

// MustOwn returns the ownership of node i, or fails the test.
func (h *Gated) MustOwn(i int) node.Ownership {
	h.t.Helper()
	o, ok := h.Node(i).ShardAt(1).Owned()
	if !ok {
		h.t.Fatalf("node %d does not own the shard", i)
	}
	return o
}

// WantNotOwner checks for d that node i does not own the shard, either for callbacks or for calls.
func (h *Gated) WantNotOwner(i int, d time.Duration) {
	h.t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Millisecond) {
		o, owned := h.Node(i).ShardAt(1).Owned()
		if owned || h.Node(i).Status().Shards[1].Owned {
			h.t.Errorf("node %d owns the shard after %v, with token %d, want that it does not", i, time.Since(began), o.Token())
			return
		}
	}
}

// LongestWithoutOwner watches the shard for d and returns its longest period without an owner.
func (h *Gated) LongestWithoutOwner(d time.Duration) (longest time.Duration) {
	since := time.Now()
	for began := since; time.Since(began) < d; time.Sleep(20 * time.Millisecond) {
		if h.Owner(1) >= 0 {
			since = time.Now()
		}
		longest = max(longest, time.Since(since))
	}
	return longest
}

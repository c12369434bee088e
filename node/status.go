package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/raft"
)

// A State is how a node is.
type State uint8

// States of a node. They rise.
const (
	StateStarting State = iota // founding or joining
	StateRunning               // belongs to a cluster
	StateFailed                // cannot go on, see Node.Err
	StateRemoved               // no longer belongs to its cluster
	StateClosed                // closed
)

// String is the state's name.
func (s State) String() string {
	return [...]string{"starting", "running", "failed", "removed", "closed"}[min(s, StateClosed)]
}

// MarshalText makes a State its name in JSON.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Status is what is where and how it is, as this node sees it at one instant.
type Status struct {
	ID          string        `json:"id"`
	Name        string        `json:"name"`
	Addr        string        `json:"addr"`
	Incarnation uint64        `json:"incarnation"`
	State       State         `json:"state"`
	Err         string        `json:"err,omitempty"`
	Disk        string        `json:"disk,omitempty"` // what is wrong with the node's disk: it stalls, see Config.StallTimeout, or is nearly full, see ErrNoSpace
	Cluster     string        `json:"cluster,omitempty"`
	Format      uint32        `json:"format,omitempty"`  // cluster format version it was founded at
	Pending     []string      `json:"pending,omitempty"` // UUIDs of a stored founding plan's nodes, while it is not complete
	Foreign     []string      `json:"foreign,omitempty"` // names and addresses of nodes of other clusters that gossip sees
	Members     []Member      `json:"members"`
	Shards      []ShardStatus `json:"shards"`         // the system shard, 0, first
	Idle        []string      `json:"idle,omitempty"` // names of nodes with replicas that seem to own nothing

	// FormatInUse is the newest cluster format version that this node's directory has seen. The
	// node can be rolled back to any binary that supports this version.
	FormatInUse uint32 `json:"format_in_use"`
	// BinaryFormat is the newest cluster format version that this binary supports.
	BinaryFormat uint32 `json:"binary_format"`
	// MaxFormat is Config.MaxFormat: zero unless this node holds the format.
	MaxFormat uint32 `json:"max_format,omitempty"`
}

// ShardStatus is one shard as this node sees it.
type ShardStatus struct {
	Shard    int      `json:"shard"`
	Replicas []string `json:"replicas"`          // UUIDs of the nodes that have one
	Owner    string   `json:"owner,omitempty"`   // UUID of the node that seems to own it; empty while a replica here knows of no leader, or this node leads and cannot own it
	Token    Token    `json:"token,omitempty"`   // of its ownership, if a replica is here
	Owned    bool     `json:"owned"`             // by this node, under a good lease
	Waits    bool     `json:"waits,omitempty"`   // owned by this node, where an Own does not run for it: beyond its Max, or a callback has outlived a former ownership by more than Config.DrainTimeout
	Applied  uint64   `json:"applied,omitempty"` // index of the last entry in the replica here
	Unable   string   `json:"unable,omitempty"`  // why this node, which Raft made the leader, does not own it, or gave it away for a while
}

// Status returns the node's view of itself and its cluster. It asks nobody and never blocks.
func (n *Node) Status() Status {
	n.life.mu.Lock()
	s := Status{ID: n.ID(), Name: n.c.Name, Addr: n.Addr(), Incarnation: n.me.Incarnation, State: n.life.state}
	if n.life.err != nil {
		s.Err = n.life.err.Error()
	}
	n.life.mu.Unlock()
	if n.disk.stalled.Load() {
		s.Disk = errStalled.Error()
	} else if n.disk.low.Load() {
		s.Disk = "the disk is nearly full"
	}
	for m := range n.Members() {
		s.Members = append(s.Members, m)
	}
	s.Foreign = n.foreign()
	s.FormatInUse, s.BinaryFormat, s.MaxFormat = n.formatInUse(), n.maxFormat(), n.c.MaxFormat
	if plan, founded := n.founding.current(); plan != nil && !founded {
		s.Pending = slices.Clone(plan.GetNodes())
	}
	cl := n.cluster.Load()
	if cl == nil {
		return s
	}
	s.Cluster, s.Format = cl.plan.GetCluster(), cl.plan.GetFormat()
	for _, id := range cl.nodes() {
		if _, met := n.net.gossip.Member(id); !met { // as a lost one, where all others have restarted since
			s.Members = append(s.Members, n.memberOf(id))
		}
	}
	owners := map[string]bool{}
	for _, g := range cl.groups {
		sh := g.status()
		owners[sh.Owner] = true
		s.Shards = append(s.Shards, sh)
	}
	for _, id := range cl.nodes() {
		if !owners[id] {
			s.Idle = append(s.Idle, n.memberOf(id).Name)
		}
	}
	return s
}

func (g *group) status() ShardStatus {
	s := ShardStatus{Shard: int(g.id)}
	for _, r := range g.replicas() {
		s.Replicas = append(s.Replicas, r.GetNode())
	}
	l := g.here()
	if l == nil {
		if h := g.hint.Load(); h != nil {
			s.Owner = *h
		}
		return s
	}
	s.Owned = g.owned() != nil
	if m := l.machine.Load(); m != nil {
		s.Applied = m.Applied()
		leader, _ := g.n.disk.host.Leader(g.id)
		if c := m.LastClaim(); !c.Released && (leader != 0 || s.Owned) { // without a leader the last owner may be long dead
			s.Owner, s.Token = c.Node, c.Token
		}
		if s.Owner == g.n.ID() && !s.Owned {
			s.Owner = "" // it may still lead, and cannot own: see Unable
		}
	}
	if !s.Owned && (l.view().Self || l.unable.shy(l.now())) {
		s.Unable = l.unable.reason()
	}
	s.Waits = s.Owned && g.n.owning.waits(g)
	return s
}

// notReady is how many shards the error of Ready tells of one by one: there may be hundreds, all without an owner.
const notReady = 5

// Ready waits until the node belongs to a cluster, its own replicas have caught up and every shard has an owner. It returns
// ErrNoQuorum with the cause of ctx and the numbers of the first shards that are not ready, or ErrClosed; or that cause alone, if all have owners and only the replicas here are behind. A ctx without
// a deadline waits for ever.
func (n *Node) Ready(ctx context.Context) error {
	ctx, end, err := n.begin(ctx, false)
	if err != nil {
		return err
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(cl.groups))
	var waits sync.WaitGroup
	for i, g := range cl.groups {
		waits.Go(func() { errs[i] = g.ready(ctx) }) // stops when it is, or with ctx
	}
	waits.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if more := len(errs) - notReady; more > 0 {
		errs = append(errs[:notReady], fmt.Errorf("and %d more shards", more))
	}
	return errors.Join(errs...)
}

// ready waits until the replica here, if there is one, has caught up, and the shard has an owner.
func (g *group) ready(ctx context.Context) error {
	longer := func(d time.Duration) time.Duration { return min(2*d, 2*g.n.c.ElectionTimeout) }
	limit := g.n.c.ElectionTimeout / 4 // the answer to the first read is often lost, as the leader's connection to a new process is not made yet
	asking, owned := limit, false
	for g.here() != nil {
		err := g.n.disk.host.Read(ctx, g.id, limit)
		if err == nil {
			break
		}
		if errors.Is(err, raft.ErrOutcomeUnknown) { // else it was dropped for want of a leader, and the first that is sent is yet to come
			limit = longer(limit)
		}
		if !owned {
			asking = longer(asking)
			actx, cancel := context.WithTimeout(ctx, asking)
			_, _, err := g.owner(actx)
			cancel()
			owned = err == nil
		}
		if sleep(ctx, firstPause) {
			continue
		}
		if owned { // it is this node's fault, and not the shard's
			return fmt.Errorf("shard %d has an owner, but the replica here has not caught up, or does not hear it: %w", g.id, context.Cause(ctx))
		}
		return g.gaveUp(ctx, "wait until replicas have caught up", false)
	}
	_, _, err := g.owner(ctx)
	return err
}

// endFormerSessions ends the sessions of this node's former incarnations that died with their process, see dead. A shard that has no owner now holds up no other.
func (n *Node) endFormerSessions(ctx context.Context) {
	if !n.dead(n.me.Incarnation - 1) {
		return
	}
	for _, g := range n.cluster.Load().groups {
		n.life.tasks.spawn(func() { g.endFormerSessions(ctx) }) // stops when done, or with ctx
	}
}

func (g *group) endFormerSessions(ctx context.Context) {
	began := time.Now()
	op := &fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{Node: g.n.ID(), Incarnation: g.n.me.Incarnation, Since: g.n.home.since}}}
	for ctx.Err() == nil {
		actx, cancel := context.WithTimeout(ctx, g.n.ampleTime())
		res, err := g.call(actx, "end former sessions", op)
		cancel()
		if err == nil && !slices.Contains(res.GetExists(), true) { // there are no more
			g.n.aside().Debug("ended sessions of former incarnations", "shard", g.id, "took", time.Since(began))
			return
		}
	}
}

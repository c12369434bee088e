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

// A State is a stage in a node's lifecycle.
type State uint8

// States of a node. A node's state only ever increases.
const (
	StateStarting State = iota // bootstrapping or joining a cluster
	StateRunning               // member of a cluster
	StateFailed                // unable to continue; see [Node.Err]
	StateRemoved               // removed from its cluster
	StateClosed                // stopped by Close or Shutdown
)

// String returns the state's name, such as "running".
func (s State) String() string {
	return [...]string{"starting", "running", "failed", "removed", "closed"}[min(s, StateClosed)]
}

// MarshalText encodes the state as its name, which is how it appears in JSON.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Status describes a node and its cluster, as that node sees them at one instant.
type Status struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Addr        string `json:"addr"`
	Incarnation uint64 `json:"incarnation"`
	State       State  `json:"state"`
	Err         string `json:"err,omitempty"`
	// Disk describes a problem with the node's disk: it is stalled (see [Config.StallTimeout]) or
	// nearly full (see [ErrNoSpace]).
	Disk    string `json:"disk,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Format is the format version with which the cluster was bootstrapped.
	Format uint32 `json:"format,omitempty"`
	// Pending lists the UUIDs of the nodes in a stored bootstrap plan that is not yet complete.
	Pending []string `json:"pending,omitempty"`
	// Foreign lists the names and addresses of nodes of other clusters that gossip sees.
	Foreign []string `json:"foreign,omitempty"`
	Members []Member `json:"members"`
	// Shards lists all shards, starting with the system shard, number 0.
	Shards []ShardStatus `json:"shards"`
	// Idle lists the names of nodes that have replicas but appear to own no shard.
	Idle []string `json:"idle,omitempty"`

	// FormatInUse is the newest cluster format version that this node's directory has seen. The
	// node can be rolled back to any binary that supports this version.
	FormatInUse uint32 `json:"format_in_use"`
	// BinaryFormat is the newest cluster format version that this binary supports.
	BinaryFormat uint32 `json:"binary_format"`
	// MaxFormat is Config.MaxFormat: zero unless this node holds the format.
	MaxFormat uint32 `json:"max_format,omitempty"`
}

// ShardStatus describes one shard as this node sees it.
type ShardStatus struct {
	Shard int `json:"shard"`
	// Replicas lists the UUIDs of the nodes that have a replica of the shard.
	Replicas []string `json:"replicas"`
	// Owner is the UUID of the node that appears to own the shard. It is empty while the local
	// replica knows no leader, or while this node leads the shard but cannot own it.
	Owner string `json:"owner,omitempty"`
	// Token is the owner's fencing token. It is set only if this node has a replica.
	Token Token `json:"token,omitempty"`
	Owned bool  `json:"owned"` // Owned reports whether this node owns the shard under a valid lease.
	// Waits reports whether this node owns the shard but some [Node.Own] call is not running its
	// callback for it. Either the call has reached [OwnOptions.Max], or a callback has outlived an
	// earlier ownership by more than [Config.DrainTimeout].
	Waits bool `json:"waits,omitempty"`
	// Applied is the index of the last log entry that the local replica has applied.
	Applied uint64 `json:"applied,omitempty"`
	// Unable explains why this node does not own the shard although Raft elected it leader, or why
	// it gave up the leadership for a while.
	Unable string `json:"unable,omitempty"`
}

// Status returns the node's view of itself and its cluster. It does not contact other nodes and
// never blocks.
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
		// Gossip does not know a lost node if all other nodes have restarted since.
		if _, met := n.net.gossip.Member(id); !met {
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
		// Without a leader, the last owner may be long dead.
		if c := m.LastClaim(); !c.Released && (leader != 0 || s.Owned) {
			s.Owner, s.Token = c.Node, c.Token
		}
		if s.Owner == g.n.ID() && !s.Owned {
			s.Owner = "" // This node may still lead but cannot own the shard; see Unable.
		}
	}
	if !s.Owned && (l.view().Self || l.unable.shy(l.now())) {
		s.Unable = l.unable.reason()
	}
	s.Waits = s.Owned && g.n.owning.waits(g)
	return s
}

// notReady is the number of shards that the error of Ready lists individually. There may be
// hundreds of shards without an owner.
const notReady = 5

// Ready blocks until the node belongs to a cluster, its replicas have caught up, and every shard
// has an owner. If ctx has no deadline, Ready waits indefinitely.
//
// If ctx ends first, the error matches [ErrNoQuorum] and the cause of ctx, and names the first few
// shards that are not ready. If all shards have owners and only this node's replicas are behind,
// the error matches only the cause of ctx. If the node stops, Ready returns [ErrClosed].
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
		waits.Go(func() { errs[i] = g.ready(ctx) }) // Stops when the shard is ready or ctx ends.
	}
	waits.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if more := len(errs) - notReady; more > 0 {
		errs = append(errs[:notReady], fmt.Errorf("and %d more shards", more))
	}
	return errors.Join(errs...)
}

// ready waits until the local replica, if any, has caught up and the shard has an owner.
func (g *group) ready(ctx context.Context) error {
	longer := func(d time.Duration) time.Duration { return min(2*d, 2*g.n.c.ElectionTimeout) }
	// Start with a short timeout. The reply to the first read is often lost, because the leader has
	// not yet connected to the new process.
	limit := g.n.c.ElectionTimeout / 4
	asking, owned := limit, false
	for g.here() != nil {
		err := g.n.disk.host.Read(ctx, g.id, limit)
		if err == nil {
			break
		}
		// Any other error means that the read was dropped for lack of a leader, so the first real
		// read is still to come.
		if errors.Is(err, raft.ErrOutcomeUnknown) {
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
		if owned { // The problem is with this node, not with the shard.
			return fmt.Errorf("shard %d has an owner, but the replica here has not caught up, or does not hear it: %w", g.id, context.Cause(ctx))
		}
		return g.gaveUp(ctx, "wait until replicas have caught up", false)
	}
	_, _, err := g.owner(ctx)
	return err
}

// endFormerSessions ends the sessions of this node's earlier incarnations that are known to have
// died with their process. A shard without an owner delays no other.
func (n *Node) endFormerSessions(ctx context.Context) {
	if !n.dead(n.me.Incarnation - 1) {
		return
	}
	for _, g := range n.cluster.Load().groups {
		n.life.tasks.spawn(func() { g.endFormerSessions(ctx) }) // Stops when done or when ctx ends.
	}
}

func (g *group) endFormerSessions(ctx context.Context) {
	began := time.Now()
	op := &fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{Node: g.n.ID(), Incarnation: g.n.me.Incarnation, Since: g.n.home.since}}}
	for ctx.Err() == nil {
		actx, cancel := context.WithTimeout(ctx, g.n.ampleTime())
		res, err := g.call(actx, "end former sessions", op)
		cancel()
		if err == nil && !slices.Contains(res.GetExists(), true) { // No sessions are left.
			g.n.aside().Debug("ended sessions of former incarnations", "shard", g.id, "took", time.Since(began))
			return
		}
	}
}

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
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

// UnmarshalText is the inverse of MarshalText.
func (s *State) UnmarshalText(text []byte) error { return parseName(s, text, StateClosed) }

// parseName sets *v to the value from 0 to last that has the given name.
func parseName[T interface {
	~uint8
	fmt.Stringer
}](v *T, name []byte, last T) error {
	for x := T(0); x <= last; x++ {
		if x.String() == string(name) {
			*v = x
			return nil
		}
	}
	return fmt.Errorf("%w: %q is not a %T", ErrInvalid, name, last)
}

// A DrainState is the progress of [Node.Drain]. It is empty if the node is not being drained. A
// drained node still serves calls, so its [State] remains [StateRunning].
type DrainState string

// The drain states.
const (
	DrainInProgress DrainState = "draining" // replicas are moving to other nodes
	DrainComplete   DrainState = "drained"  // the node can be stopped and its directory deleted
)

// Status describes a node and its cluster, as that node sees them at one instant.
type Status struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Addr        string `json:"addr"`
	Incarnation uint64 `json:"incarnation"`
	State       State  `json:"state"`
	Err         string `json:"err,omitempty"`
	// Drain is the progress of [Node.Drain] on this node.
	Drain DrainState `json:"drain,omitempty"`
	// Problems lists the likely causes while the node has no cluster, reaches none of its peers, or
	// belongs to a cluster whose data is gone. The texts are for people and may change.
	Problems []string `json:"problems,omitempty"`
	// SeedErrors lists the seeds that lead to no node, and the failure of [Config.Discover].
	SeedErrors []SeedError `json:"seed_errors,omitempty"`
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
	// Idle lists the names of live nodes that have replicas but appear to own no shard. It omits
	// nodes that are draining or shutting down.
	Idle []string `json:"idle,omitempty"`

	// FormatInUse is the newest cluster format version that this node's directory has seen. The
	// node can be rolled back to any binary that supports this version.
	FormatInUse uint32 `json:"format_in_use"`
	// BinaryFormat is the newest cluster format version that this binary supports.
	BinaryFormat uint32 `json:"binary_format"`
	// MaxFormat is Config.MaxFormat: zero unless this node holds the format.
	MaxFormat uint32 `json:"max_format,omitempty"`

	// ClusterName is Config.ClusterName.
	ClusterName string `json:"cluster_name,omitempty"`
	// Security is how this node protects its traffic. Members has the phase of every node.
	Security SecurityPhase `json:"security"`
	// Insecure is Config.Insecure: whoever reaches the port can read and change everything.
	Insecure bool `json:"insecure,omitempty"`

	// Restored describes the restore that created the cluster. It is nil if there was none.
	Restored *Restoration `json:"restored,omitempty"`
	// Recovered lists the shards that have been recovered, in order.
	Recovered []RecoveredShard `json:"recovered,omitempty"`
	// JobsHeld means that no job runs until an operator calls [Node.ResumeJobs].
	JobsHeld bool `json:"jobs_held,omitempty"`

	// Failover is the current failover time, and its cause.
	Failover Failover `json:"failover"`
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
	s := Status{ID: n.ID(), Name: n.cfg.Name, Addr: n.Addr(), Incarnation: n.rt.ID.Incarnation, State: n.life.state}
	if err := n.Err(); err != nil {
		s.Err = err.Error()
	}
	n.life.mu.Unlock()
	if n.store.Stalled() {
		s.Disk = disk.ErrStalled.Error()
	} else if n.store.FewInodes() {
		s.Disk = fewInodesProblem
	} else if n.store.Low() {
		s.Disk = "the disk is nearly full"
	}
	for m := range n.Members() {
		s.Members = append(s.Members, m)
	}
	s.FormatInUse, s.BinaryFormat, s.MaxFormat = n.dir.FormatInUse(), n.rt.MaxFormat(), n.cfg.MaxFormat
	s.ClusterName, s.Insecure = n.cfg.ClusterName, n.cfg.Insecure
	s.Security = SecurityPhase(n.peers.Gossip.Self().Security.String())
	if plan, founded := n.dir.Plan(); plan != nil && !founded {
		s.Pending = slices.Clone(plan.GetNodes())
	}
	if r, ok := n.Restoration(); ok {
		s.Restored = &r
	}
	s.JobsHeld = n.JobsHeld()
	s.Failover = n.failover()
	s.Problems, s.SeedErrors = n.problems(), n.seedErrors()
	cl := n.cluster.Load()
	if cl == nil {
		return s
	}
	s.Recovered = n.recoveredShards(cl)
	if cl.reconciler.Drained() {
		s.Drain = DrainComplete
	} else if n.peers.Gossip.Self().Drains {
		s.Drain = DrainInProgress
	}
	s.Cluster, s.Format, s.Foreign = cl.Plan.GetCluster(), cl.Plan.GetFormat(), cl.Foreign()
	for _, id := range cl.Nodes() {
		// Gossip does not know a lost node if all other nodes have restarted since.
		if _, met := n.peers.Gossip.Member(id); !met {
			s.Members = append(s.Members, n.memberOf(id))
		}
	}
	owners := map[string]bool{}
	for _, g := range cl.parts {
		sh := n.shardStatus(g)
		owners[sh.Owner] = true
		s.Shards = append(s.Shards, sh)
	}
	for _, id := range cl.Nodes() {
		m, _ := n.peers.Gossip.Member(id)
		staying := m.State == MemberAlive && !m.Drains && !m.Leaves
		if !owners[id] && staying {
			s.Idle = append(s.Idle, m.Name)
		}
	}
	return s
}

func (n *Node) shardStatus(g *shardParts) ShardStatus {
	s := ShardStatus{Shard: int(g.local.ID)}
	for _, r := range g.local.Replicas() {
		s.Replicas = append(s.Replicas, r.GetNode())
	}
	rep := g.local.Replica()
	if rep == nil {
		s.Owner = g.local.Hint()
		return s
	}
	s.Owned = g.local.Owned() != nil
	if m := rep.Machine(); m != nil {
		s.Applied = m.Applied()
		// Without a leader, the last owner may be long dead.
		if c := m.LastClaim(); !c.Released && (g.local.Leader() != 0 || s.Owned) {
			s.Owner, s.Token = c.Node, c.Token
		}
		if s.Owner == n.ID() && !s.Owned {
			s.Owner = "" // This node may still lead but cannot own the shard; see Unable.
		}
	}
	if !s.Owned {
		s.Unable = rep.CannotOwn()
	}
	s.Waits = s.Owned && n.workers.Waits(g.local)
	return s
}

// maxShardsInReadyError is the number of shards that the error of Ready lists individually. There
// may be hundreds of shards without an owner.
const maxShardsInReadyError = 5

// Ready blocks until the node belongs to a cluster, its replicas have caught up, and every shard
// has an owner. If ctx has no deadline, Ready waits indefinitely.
//
// If ctx ends first, the error matches [ErrNoQuorum] and the cause of ctx, and names the first few
// shards that are not ready. If all shards have owners and only this node's replicas are behind,
// the error matches only the cause of ctx. If the node stops, Ready returns [ErrClosed].
// If the node has no cluster or reaches no peer, the error also gives [Status.Problems].
func (n *Node) Ready(ctx context.Context) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return err
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	errs := syncx.Map(cl.parts, func(g *shardParts) error { return g.router.Ready(ctx) })
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if more := len(errs) - maxShardsInReadyError; more > 0 {
		errs = append(errs[:maxShardsInReadyError], fmt.Errorf("and %d more shards", more))
	}
	return n.withProblems(errors.Join(errs...))
}

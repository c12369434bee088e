package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/recovery"
)

// RecoveryOptions configures [Node.PlanRecovery] and [Node.Recover]. Give both calls the same options. A
// nil pointer selects the defaults.
type RecoveryOptions struct {
	// Backup is a backup of this cluster, or nil. A stopped shard continues from the backup if no running
	// node has a copy that is as new. The node must be able to store replicas.
	Backup io.ReadSeeker
	// AllowEmpty lets a shard without any copy start empty. Otherwise such a shard is an error.
	AllowEmpty bool
}

func (o *RecoveryOptions) inner() recovery.Options {
	if o == nil {
		return recovery.Options{}
	}
	return recovery.Options{Backup: o.Backup, AllowEmpty: o.AllowEmpty}
}

// A RecoveryPlan says what [Node.Recover] would do. It has no shards if every shard has a quorum.
type RecoveryPlan struct {
	// Remove lists the nodes that are removed for good.
	Remove []RecoveryNode  `json:"remove"`
	Shards []ShardRecovery `json:"shards"`
	// Consequences are for people. Show them to whoever confirms the plan.
	Consequences []string `json:"consequences"`
	// Confirmation is the argument of Recover, on any node.
	Confirmation string `json:"confirmation"`
}

// A RecoveryNode is a node in a [RecoveryPlan].
type RecoveryNode struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // empty if no member remembers the node
}

// ShardRecovery says how a stopped shard continues.
type ShardRecovery struct {
	Shard int `json:"shard"` // 0 is the system shard
	// From is "copy" for the best surviving copy, "backup" or "empty".
	From string `json:"from"`
	// Node gets the shard's first replica. It first receives the copy if the copy's own disk has no room.
	Node RecoveryNode `json:"node"`
	// MayBeLost tells people which writes the shard may lack. It has the date of the copy or the backup.
	MayBeLost string `json:"may_be_lost"`
}

// PlanRecovery asks all members which shards have lost their quorum, and plans how these shards can
// continue without their missing nodes. It changes nothing, needs no quorum, and takes a few seconds
// plus the time to read the surviving copies.
//
// PlanRecovery returns [ErrConflict] if a missing node answers any member, or a node with replicas does
// not offer cluster format 6. It returns [ErrNoQuorum] while gossip sees a node that does not answer, and
// [ErrInvalid] if a shard has no copy. It returns [ErrNoSpace] if no suitable node has the disk space for
// a shard. A backup can cause [ErrBadBackup] or [ErrForeignCluster].
//
// A shard's new state is written beside its old copy. The node needs free space of twice the shard's
// uncompressed size, or of four times that size and twice the history if it must first receive the
// copy.
func (n *Node) PlanRecovery(ctx context.Context, o *RecoveryOptions) (RecoveryPlan, error) {
	var plan recovery.Plan
	err := n.withRecovery(ctx, func(ctx context.Context, s *recovery.Service) (err error) {
		plan, err = s.Plan(ctx, o.inner())
		return err
	})
	if errors.Is(err, ErrInvalid) { // A shard has no copy, but a rebuilt node may have set one aside.
		for _, text := range n.asideInCluster(ctx) {
			err = fmt.Errorf("%w\n%s", err, text)
		}
	}
	if err != nil {
		return RecoveryPlan{}, fmt.Errorf("plan recovery: %w", err)
	}
	out := RecoveryPlan{Remove: []RecoveryNode{}, Shards: []ShardRecovery{}, Consequences: []string{}, Confirmation: plan.Confirmation()}
	for _, id := range plan.Expel {
		out.Remove = append(out.Remove, RecoveryNode{id, plan.Names[id]})
	}
	for _, x := range plan.Steps {
		source := RecoveryNode{x.Source.Node, n.peers.Name(x.Source.Node)}
		out.Shards = append(out.Shards, ShardRecovery{Shard: x.Shard, From: string(x.Origin), Node: source, MayBeLost: lostBy(x, n.rt.Env.Date())})
	}
	if len(plan.Steps) > 0 {
		out.Consequences = slices.Concat(recoveryConsequences(), n.namesakesOf(out.Remove), n.asideInCluster(ctx))
	}
	return out, nil
}

// Recover carries out the plan whose [RecoveryPlan.Confirmation] is given, and returns once its shards
// have owners. No process restarts, and other shards keep serving. The jobs and alarms of the recovered
// shards are held until [Node.ResumeJobs].
//
// Recover can lose acknowledged writes. If the removed nodes are only partitioned, they keep granting
// locks and running jobs, and only fencing stops their effects. Call Recover only after a person has read
// the plan and has made sure that those nodes are gone.
//
// Running processes store the lost definitions of their pools, schedules, task sets and entity kinds
// again. A partitioned process does so when it returns, so let such processes return before you resume
// jobs. If no process with a doubled pool is left, stop the unreachable workers, open the pool with its
// original number of partitions, and double it again.
//
// The errors are those of [Node.PlanRecovery], and [ErrConflict] if the plan is outdated, as when a shard
// has a quorum again. Nothing was changed unless the error matches [ErrUnknown]. In that case, plan and
// recover again. Repeated and concurrent calls recover each shard once.
func (n *Node) Recover(ctx context.Context, confirmation string, o *RecoveryOptions) error {
	err := n.withRecovery(ctx, func(ctx context.Context, s *recovery.Service) error {
		return s.Recover(ctx, confirmation, o.inner())
	})
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

func (n *Node) withRecovery(ctx context.Context, f func(context.Context, *recovery.Service) error) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, false)
	if err != nil {
		return err
	}
	defer end()
	joining, cancel := n.rt.WithDefaultTimeout(ctx)
	defer cancel()
	cl, err := n.waitCluster(joining)
	if err != nil {
		return err
	}
	return f(ctx, cl.recovery)
}

// Base returns the number above which the shard's tokens and revisions have continued since its
// bootstrap, or its last restore or recovery. It is zero if they began at 1, as in a cluster that a release
// before 0.11.0 has bootstrapped. A counter that must never repeat can jump to that number.
// Base asks the shard's owner, and its errors are those of [Shard.Get].
func (s *Shard) Base(ctx context.Context) (Token, error) {
	ctx, end, err := callctx.Begin(ctx, s.n.rt, true)
	if err != nil {
		return 0, fmt.Errorf("find base: %w", err)
	}
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return 0, err
	}
	id, err := g.router.Identify(ctx, 0)
	if err != nil {
		return 0, err
	}
	return max(s.n.clusterBase(), Token(id.GetRecoveryBase())), nil
}

// openRecovery creates the node's part in recoveries. It fails if a recovery has removed the node.
func (n *Node) openRecovery(cl *cluster) error {
	cl.recovery = recovery.New(recovery.Config{
		Runtime: n.rt, Peers: n.peers, Dir: n.dir, Store: n.store, Raft: n.raft,
		Cluster: cl.Cluster, Routers: cl.routers, Reconciler: cl.reconciler, Ask: n.Ask,
	})
	for topic, handler := range cl.recovery.Handlers() {
		if _, err := n.Answer(topic, handler); err != nil {
			return err
		}
	}
	if !n.dir.State().Started {
		return nil
	}
	return cl.recovery.LearnBeforeRestart(n.rt.Ctx)
}

func lostBy(x recovery.Step, now time.Time) string {
	switch x.Origin {
	case recovery.FromCopy:
		return lostByCopy(x, now)
	case recovery.FromBackup:
		return mayBeLost(BackupLive, shardBackupOf(x.Section)) + ", and all holds"
	}
	return "everything"
}

func lostByCopy(x recovery.Step, now time.Time) string {
	text := fmt.Sprintf("writes after log entry %d (date unknown)", x.Source.Index)
	if !x.Date.IsZero() {
		age := max(now.Sub(x.Date), 0).Round(time.Second)
		text = fmt.Sprintf("writes after log entry %d (%s, %v ago)", x.Source.Index, x.Date.Format(time.RFC3339), age)
	}
	if x.Replaced {
		text += "; this copy's replica was replaced, and the shard went on without it"
	}
	return text
}

// namesakesOf tells the nodes to be removed from their replacements, which often have the same names.
func (n *Node) namesakesOf(removed []RecoveryNode) (texts []string) {
	running := n.peers.Gossip.Select(peer.Up)
	for _, lost := range removed {
		for _, m := range running {
			stays := !slices.Contains(removed, RecoveryNode{m.ID, m.Name})
			if m.Name == lost.Name && stays {
				texts = append(texts, fmt.Sprintf("Two nodes have the name %s. The missing node %s is removed, and the running node %s stays.", m.Name, lost.ID, m.ID))
			}
		}
	}
	return texts
}

func recoveryConsequences() []string {
	return []string{
		"The removed nodes can never return. If they are only partitioned, they keep granting locks and running jobs, and only fencing stops their effects. Make sure that they are gone, and wipe their directories before their machines start again.",
		"The tokens and revisions of these shards continue above all earlier ones, with 19 digits. Their history is dropped, and watches must list again.",
		"All holds in these shards are lost. Those that a copy knows are waited out for their TTL and lock-delay. Others are only fenced.",
		"Jobs, schedules and alarms of these shards are held until you resume jobs. Those whose completion was lost run again, unless you mark them complete. Tasks are not held, and run once their former holds have been waited out.",
		"If writes were lost, messages between entities of these shards and other shards may be lost or take effect twice.",
		"Unique IDs from these shards jump to 19 digits. If writes were lost, IDs may repeat with NoJump, and your own counters go back.",
	}
}

package admin

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// systemPatience keeps a summary from waiting for a new owner of the system shard.
const systemPatience = time.Second

// Status summarizes the cluster. Only Recovered grows with the number of shards. See
// [node.Health] for the verdict and the failure tolerance.
type Status struct {
	Verdict          node.Verdict `json:"verdict"`
	Healthy          bool         `json:"healthy"`
	FailureTolerance int          `json:"failure_tolerance"`
	Problems         []string     `json:"problems,omitempty"`
	Warnings         []string     `json:"warnings,omitempty"`
	// OnlyWorkFails is [node.Health.OnlyWorkFails].
	OnlyWorkFails bool `json:"only_work_fails,omitempty"`

	Cluster     string `json:"cluster"` // UUID
	ClusterName string `json:"cluster_name,omitempty"`
	Node        string `json:"node"`     // name of the node that answered
	Format      uint32 `json:"format"`   // cluster format in use
	Replicas    int    `json:"replicas"` // replication factor

	// Failover and FailoverCause are the Time and Cause of [node.Failover] on the node that answered.
	Failover      Seconds `json:"failover_seconds"`
	FailoverCause string  `json:"failover_cause,omitempty"`

	// JobsHeld means that a restored cluster or a recovered shard runs no job until [Client.ResumeJobs].
	JobsHeld bool      `json:"jobs_held"`
	Restored *Restored `json:"restored,omitempty"`
	// Recovered lists the shards that have been recovered, and says which of them hold their jobs.
	Recovered []node.RecoveredShard `json:"recovered,omitempty"`
	// LastBackup is zero if there was no backup, or if the system shard does not answer.
	LastBackup time.Time `json:"last_backup,omitzero"`
	// LastVerified is [node.Node.LastVerified], or zero if the system shard does not answer.
	LastVerified time.Time `json:"last_verified,omitzero"`
	// Upgrade is nil if no newer format waits, or if the system shard does not answer.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
	// Loops has the loops of package sweep that have run lately. It is empty unless all shards answer.
	Loops []Loop `json:"loops,omitempty"`
	// Pending is [node.Status.Pending].
	Pending []string `json:"pending,omitempty"`

	// The counts leave out the system shard.
	Shards             int `json:"shards"`
	ShardsWithoutOwner int `json:"shards_without_owner"`
	ShardsDegraded     int `json:"shards_degraded"` // with an owner and a replica that is down or lags
	ShardsMoving       int `json:"shards_moving"`   // with a replica that is joining or leaving

	Members []Member `json:"members"`
}

// Restored describes the restore that created the cluster; see [node.Restoration].
type Restored struct {
	FromCluster string    `json:"from_cluster"`
	Time        time.Time `json:"time"`
	BackupTime  time.Time `json:"backup_time,omitzero"`
}

// A Member is a node of the cluster; see [node.MemberHealth].
type Member struct {
	ID         string            `json:"id"`
	Name       string            `json:"name"` // the UUID if the name is unknown
	Addr       string            `json:"addr"`
	Zone       string            `json:"zone,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
	State      string            `json:"state"` // alive, suspect, failed or left
	Up         bool              `json:"up"`
	Draining   bool              `json:"draining,omitempty"`
	NoReplicas bool              `json:"no_replicas,omitempty"`
	Removed    bool              `json:"removed,omitempty"`
	Disk       string            `json:"disk,omitempty"`  // low, stalled or empty
	Unfit      node.UnfitReason  `json:"unfit,omitempty"` // empty if the node is fit for work
	Release    string            `json:"release,omitempty"`
	Security   string            `json:"security,omitempty"`
	Format     uint32            `json:"format"`
	// Owned and Replicas include the system shard.
	Owned    int `json:"owned"`
	Replicas int `json:"replicas"`
	Lagging  int `json:"lagging,omitempty"` // replicas that do not follow the log
	// OwnsSystemShard is always false in the answer of a node up to release 0.8.0.
	OwnsSystemShard bool `json:"owns_system_shard,omitempty"`
}

// A Shard describes a shard's owner and replicas. Shard 0 is the system shard.
type Shard struct {
	Shard            int           `json:"shard"`
	Owner            string        `json:"owner"` // node name; empty if no owner answered
	Token            node.Token    `json:"token,string"`
	Revision         node.Revision `json:"revision,string"`
	FailureTolerance int           `json:"failure_tolerance"`
	Replicas         []Replica     `json:"replicas"`
	MajorityZone     string        `json:"majority_zone,omitempty"` // see node.ShardHealth
}

// A Replica is a shard's copy on one node.
type Replica struct {
	Node  string `json:"node"` // name
	ID    string `json:"id"`   // the node's UUID
	Role  string `json:"role"` // voter, joining or leaving
	Up    bool   `json:"up"`
	Owner bool   `json:"owner,omitempty"`
	// Lagging means that the node is up, but the replica does not follow the log.
	Lagging bool `json:"lagging,omitempty"`
}

// A Move is a [node.Move] with node names in place of UUIDs.
type Move struct {
	Shard int      `json:"shard"`
	From  []string `json:"from"`
	To    []string `json:"to"`
	Why   string   `json:"why"`
	Busy  bool     `json:"busy"`
}

// Status returns the health of the cluster. An unhealthy cluster is not an error.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return get[Status](ctx, c, "status", nil)
}

// Members returns the nodes of the cluster, sorted by name.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	return getItems[Member](ctx, c, "members")
}

// Shards returns all shards, starting with the system shard.
func (c *Client) Shards(ctx context.Context) ([]Shard, error) {
	return getItems[Shard](ctx, c, "shards")
}

// Plan returns the replica moves that are in progress or due; see [node.Node.Plan].
func (c *Client) Plan(ctx context.Context) ([]Move, error) { return getItems[Move](ctx, c, "plan") }

// clusterHealth returns the same result throughout a call, so that the parts of a page agree. All routes
// and pages get the health here, without the texts that the sender may not see.
func (c *call) clusterHealth() (node.Health, error) {
	if c.seenHealth == nil {
		h, err := c.health.get(c.ctx(), c.node.Health)
		if err != nil {
			return h, err
		}
		h.Problems = c.discloseAll(h.Problems)
		h.Warnings = c.discloseAll(h.Warnings)
		c.seenHealth = &h
	}
	return *c.seenHealth, nil
}

func (c *call) status() (Status, error) {
	h, err := c.clusterHealth()
	return c.statusOf(h), err
}

func (c *call) statusOf(h node.Health) Status {
	local := c.node.Status()
	s := Status{
		Verdict: h.Verdict, Healthy: h.Verdict == node.VerdictHealthy, FailureTolerance: h.FailureTolerance,
		Problems: h.Problems, Warnings: h.Warnings, Members: membersOf(h), Replicas: h.Replicas, OnlyWorkFails: h.OnlyWorkFails,
		Cluster: local.Cluster, ClusterName: local.ClusterName, Node: local.Name, Format: local.FormatInUse,
		JobsHeld: local.JobsHeld, Pending: local.Pending, Recovered: local.Recovered,
		Failover: seconds(local.Failover.Time), FailoverCause: local.Failover.Cause,
	}
	if r := local.Restored; r != nil {
		s.Restored = &Restored{FromCluster: r.FromCluster, Time: r.Time, BackupTime: r.BackupTime}
	}
	_, stranded := rebuildProspects(h)
	s.Warnings = slices.Concat(stranded, s.Warnings)
	if s.JobsHeld && s.Restored == nil {
		s.Warnings = append([]string{"jobs are held after a recovery: the recovered shards run none until they are resumed"}, s.Warnings...)
	} else if s.JobsHeld {
		s.Warnings = append([]string{"jobs are held after a restore: none runs until they are resumed"}, s.Warnings...)
	}
	if hasSystemOwner(h) {
		ctx, cancel := context.WithTimeout(c.ctx(), bridge.Allow(c.node, systemPatience))
		defer cancel()
		s.LastBackup, _ = c.node.LastBackup(ctx) // The status is useful without it.
		s.LastVerified, _ = c.node.LastVerified(ctx)
		s.Upgrade = c.pendingUpgrade(ctx)
	}
	for _, shard := range h.Shards[min(1, len(h.Shards)):] {
		s.Shards++
		if shard.Owner == "" {
			s.ShardsWithoutOwner++
		} else if slices.ContainsFunc(shard.Replicas, func(r node.ReplicaHealth) bool { return !r.Up }) {
			s.ShardsDegraded++
		}
		if slices.ContainsFunc(shard.Replicas, func(r node.ReplicaHealth) bool { return r.Role != node.ReplicaVoter }) {
			s.ShardsMoving++
		}
	}
	if s.ShardsWithoutOwner == 0 {
		s.Loops = c.loops()
	}
	return s
}

func hasSystemOwner(h node.Health) bool { return len(h.Shards) > 0 && h.Shards[0].Owner != "" }

func (c *call) members() ([]Member, error) {
	h, err := c.clusterHealth()
	return membersOf(h), err
}

func membersOf(h node.Health) []Member {
	var members []Member
	for _, m := range h.Members {
		member := Member{
			ID: m.ID, Name: m.Label(), Addr: m.Addr, Zone: m.Zone, Tags: m.Tags, State: m.State.String(),
			Up: m.Up, Draining: m.Draining, NoReplicas: m.NoReplicas, Removed: m.Removed, Unfit: m.Unfit,
			Security: string(m.Security), Format: m.Format, Owned: m.Owned, Replicas: m.Replicas, Lagging: m.Lagging,
			Release: m.Release, OwnsSystemShard: hasSystemOwner(h) && h.Shards[0].Owner == m.ID,
		}
		if m.DiskStalled {
			member.Disk = "stalled"
		} else if m.DiskLow {
			member.Disk = "low"
		}
		members = append(members, member)
	}
	return members
}

// ownedUserShards counts a member's shards as Status.Shards does, without the system shard.
func ownedUserShards(m Member) int {
	if m.OwnsSystemShard {
		return m.Owned - 1
	}
	return m.Owned
}

func (c *call) shards() ([]Shard, error) {
	h, err := c.clusterHealth()
	return c.shardsOf(h), err
}

func (c *call) shardsOf(h node.Health) []Shard {
	name := c.nodeNames()
	var shards []Shard
	for _, s := range h.Shards {
		shard := Shard{Shard: s.Shard, Owner: name(s.Owner), Token: s.Token, Revision: s.Revision, FailureTolerance: s.FailureTolerance, MajorityZone: s.MajorityZone}
		for _, r := range s.Replicas {
			shard.Replicas = append(shard.Replicas, Replica{Node: name(r.Node), ID: r.Node, Role: string(r.Role), Up: r.Up, Lagging: r.Lagging, Owner: r.Node == s.Owner})
		}
		shards = append(shards, shard)
	}
	return shards
}

func (c *call) plan() ([]Move, error) { return c.planWithin(c.ctx()) }

func (c *call) planWithin(ctx context.Context) ([]Move, error) {
	planned, err := c.node.Plan(ctx)
	name := c.distinctNames()
	names := func(ids []string) []string {
		all := []string{}
		for _, id := range ids {
			all = append(all, name(id))
		}
		return all
	}
	uuids := regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	var moves []Move
	for _, m := range planned {
		moves = append(moves, Move{Shard: m.Shard, From: names(m.From), To: names(m.To), Why: uuids.ReplaceAllStringFunc(m.Why, name), Busy: m.Busy})
	}
	return moves, err
}

// distinctNames is nodeNames, but adds the start of the UUID to an absent node whose name a running node
// has taken. A plan would otherwise move a replica from "n2" to "n2".
func (c *call) distinctNames() func(id string) string {
	name := c.nodeNames()
	running := map[string][]string{} // UUIDs by name
	for m := range c.node.Members() {
		if m.State == node.MemberAlive {
			running[m.Name] = append(running[m.Name], m.ID)
		}
	}
	return func(id string) string {
		if ids := running[name(id)]; len(ids) > 0 && !slices.Contains(ids, id) {
			return fmt.Sprintf("%s (%.8s)", name(id), id)
		}
		return name(id)
	}
}

// nodeNames returns a function that maps a node's UUID to its name, if that is known.
func (c *call) nodeNames() func(id string) string {
	names := map[string]string{}
	for m := range c.node.Members() {
		names[m.ID] = m.Name
	}
	return func(id string) string { return cmp.Or(names[id], id) }
}

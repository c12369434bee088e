package admin

import (
	"cmp"
	"context"
	"regexp"
	"slices"

	"github.com/oarlock/oarlock/node"
)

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
	Disk       string            `json:"disk,omitempty"`   // low, stalled or empty
	Unfit      node.UnfitReason  `json:"unfit,omitempty"`  // empty if the node is fit for work
	Repair     node.RepairStep   `json:"repair,omitempty"` // see node.Repair
	Release    string            `json:"release,omitempty"`
	Security   string            `json:"security,omitempty"`
	Format     uint32            `json:"format"`
	// Owned and Replicas include the system shard.
	Owned           int  `json:"owned"`
	Replicas        int  `json:"replicas"`
	Lagging         int  `json:"lagging,omitempty"` // replicas that do not follow the log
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

// Members returns the nodes of the cluster, sorted by name. It includes former nodes until gossip forgets them.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	return getItems[Member](ctx, c, "members")
}

// Shards returns all shards, starting with the system shard.
func (c *Client) Shards(ctx context.Context) ([]Shard, error) {
	return getItems[Shard](ctx, c, "shards")
}

// Plan returns the replica moves that are in progress or due; see [node.Node.Plan].
func (c *Client) Plan(ctx context.Context) ([]Move, error) { return getItems[Move](ctx, c, "plan") }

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
			Repair: m.Repair.Step, Release: m.Release, OwnsSystemShard: hasSystemOwner(h) && h.Shards[0].Owner == m.ID,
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

// currentMembers leaves out the nodes that were removed or replaced, and that need no further attention.
func currentMembers(h node.Health) []Member {
	h.Members = slices.DeleteFunc(slices.Clone(h.Members), func(m node.MemberHealth) bool {
		return isDown(m) && m.Replicas == 0 && (m.Removed || hasRunningNamesake(h, m))
	})
	return membersOf(h)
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
			return withID(name(id), id)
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

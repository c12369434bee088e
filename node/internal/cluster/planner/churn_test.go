//go:build integration

package planner

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Times of the churned cluster, which lives in ticks.
const (
	churnTick     = 50 * time.Millisecond
	churnElection = time.Second
	churnLease    = 800 * time.Millisecond
	churnBusy     = 5 * time.Minute // then it comes to rest
)

// churned is a cluster whose nodes come, go and pause, with a model of Raft for each shard, the
// placement and the owners' rules that the node uses.
type churned struct {
	t      *testing.T
	r      *rand.Rand
	now    time.Duration
	nodes  []churnedNode
	shards []churnedShard
	claims int // accepted, but for those that keep a token
}

type churnedNode struct {
	id         string
	up, paused bool
	since      time.Duration // of up or down
}

// works says whether the node takes part now. The clock of a paused one runs on.
func (n churnedNode) works() bool { return n.up && !n.paused }

type churnedShard struct {
	set     *wire.ReplicaSet
	ready   uint64 // generation of the last one whose new replicas had caught up, while others were to leave
	m       owner.Members
	removed map[uint64]bool
	leader  int           // -1: none
	silent  time.Duration // since when there is none
	term    uint64
	claim   fsm.Claim     // in the log
	minted  fsm.Token     // so far
	t0      time.Duration // when the leader's claim was begun; never: it owns
	leases  []owner.Lease // by node
	tokens  []fsm.Token   // that nodes believe in
	written fsm.Token     // under which a write was accepted last
}

func newChurned(t *testing.T, seed uint64, nodes, shards int) *churned {
	c := &churned{t: t, r: rand.New(rand.NewPCG(seed, 127))}
	for i := range nodes {
		c.nodes = append(c.nodes, churnedNode{id: fmt.Sprint("n", i), up: true, since: -time.Hour})
	}
	for i := range shards {
		s := churnedShard{set: &wire.ReplicaSet{}, removed: map[uint64]bool{}, leader: -1,
			m:      owner.Members{Voters: map[uint64]string{}, Learners: map[uint64]string{}},
			leases: make([]owner.Lease, nodes), tokens: make([]fsm.Token, nodes)}
		for r := range 3 {
			id := c.nodes[(i+r)%nodes].id
			s.set.Replicas = append(s.set.Replicas, &wire.Replica{Id: uint64(r + 1), Node: id})
			s.m.Voters[uint64(r+1)] = id
		}
		c.shards = append(c.shards, s)
	}
	return c
}

func (c *churned) index(id string) int {
	return slices.IndexFunc(c.nodes, func(n churnedNode) bool { return n.id == id })
}

// quorum says whether a majority of the shard's voters works.
func (c *churned) quorum(s *churnedShard) bool {
	up := 0
	for _, id := range s.m.Voters {
		if c.nodes[c.index(id)].works() {
			up++
		}
	}
	return 2*up > len(s.m.Voters)
}

// churn has one node come, go, pause or go on.
func (c *churned) churn() {
	n := &c.nodes[c.r.IntN(len(c.nodes))]
	switch {
	case !n.up:
		n.up, n.paused, n.since = true, false, c.now
	case n.paused:
		n.paused = false
	case c.r.IntN(2) == 0:
		n.paused = true
	default:
		n.up, n.since = false, c.now
		for i := range c.shards { // its memory is gone
			s := &c.shards[i]
			s.leases[c.index(n.id)].End()
		}
	}
}

// plan lays shards out anew.
func (c *churned) plan() {
	in := place.Input{Replicas: 3, Moves: 8}
	for _, n := range c.nodes {
		x := place.Node{ID: n.id, Weight: 1, State: place.Away}
		switch {
		case n.works() && c.now-n.since > 5*time.Second:
			x.State = place.Usable
		case !n.up && c.now-n.since > 20*time.Second:
			x.State = place.Gone
		}
		in.Nodes = append(in.Nodes, x)
	}
	var sets []*wire.ReplicaSet
	var all []*wire.Identity
	for i := range c.shards {
		s := &c.shards[i]
		said := s.say()
		sets, all = append(sets, s.set), append(all, said)
		shard := place.Shard{Busy: len(s.set.GetLeaving()) > 0 || said.GetLaidOut() != s.set.GetGeneration(), Voters: said.GetVoters()}
		for _, r := range s.set.GetReplicas() {
			shard.Nodes = append(shard.Nodes, r.GetNode())
			n := c.nodes[c.index(r.GetNode())]
			shard.Busy = shard.Busy && (said == nil || n.up || c.now-n.since <= 20*time.Second)
		}
		in.Shards = append(in.Shards, shard)
	}
	for _, m := range dropLeavingReplicas(place.Next(in), in.Shards, sets, all) {
		s := &c.shards[m.Shard]
		s.set = NextLayout(s.set, m.Nodes, all[m.Shard])
		for id := range topology.WantedIn(s.set) {
			if s.removed[id] {
				c.t.Fatalf("%v: shard %d: replica %d is laid out again after its removal", c.now, m.Shard, id)
			}
		}
	}
}

// say is what the planner knows of the shard's members: nothing if they are under change and there
// is no owner.
func (s *churnedShard) say() *wire.Identity {
	if owner.NextStep(topology.WantedIn(s.set), s.m, 0).Kind == owner.Settled {
		return &wire.Identity{LaidOut: s.set.GetGeneration()}
	}
	if s.leader < 0 {
		return nil
	}
	id := &wire.Identity{CaughtUp: s.ready}
	for replica, node := range s.m.Voters {
		id.Replicas, id.Voters = append(id.Replicas, replica), append(id.Voters, node)
	}
	return id
}

// elect gives a shard whose leader does not work another one after a while, and now and then one
// whose leader does, which hears of it late.
func (c *churned) elect(s *churnedShard) {
	usurped := c.r.IntN(2000) == 0 && c.now < churnBusy
	if s.leader >= 0 && c.nodes[s.leader].works() && c.quorum(s) && !usurped {
		return
	}
	if usurped {
		s.silent = -time.Hour
	}
	if s.leader >= 0 && !usurped {
		s.silent = c.now
	}
	s.leader = -1
	if c.now-s.silent < churnElection+time.Duration(c.r.Int64N(int64(churnElection))) || !c.quorum(s) {
		return
	}
	for _, id := range s.m.Voters {
		if i := c.index(id); c.nodes[i].works() {
			s.leader, s.t0 = i, c.now
			s.term++
			return
		}
	}
}

// own has the leader claim the shard, confirm its lease, and change the members.
func (c *churned) own(s *churnedShard) {
	i := s.leader
	if i < 0 {
		return
	}
	me := owner.ID{Node: c.nodes[i].id, Incarnation: uint64(c.nodes[i].since + 2*time.Hour)}
	if s.claim.Term == s.term && s.claim.Node == me.Node && s.leases[i].Good(c.now) {
		s.leases[i].Extend(c.now, owner.LeaseUntil(c.now-churnTick, churnLease))
		c.conform(s, i)
		return
	}
	held := fsm.Token(0)
	if s.leases[i].Good(c.now) {
		held = s.tokens[i]
	}
	p := owner.PlanClaim(s.claim, me, held, false)
	if !owner.MayClaim(p, s.t0, c.now) {
		return
	}
	q := fsm.ClaimRequest{Node: me.Node, Incarnation: me.Incarnation, Term: s.term, Lease: churnLease, Replaces: p.Replaces, Keep: p.Keep}
	if !s.claim.Accepts(q) {
		return
	}
	if p.Keep {
		s.claim = s.claim.After(q, 0)
		s.leases[i].Extend(c.now, owner.LeaseUntil(c.now, churnLease))
		return
	}
	s.leases[i].End()
	s.minted++
	s.claim = s.claim.After(q, s.minted)
	s.leases[i] = owner.Lease{}
	s.leases[i].Start(owner.LeaseUntil(c.now, churnLease))
	s.tokens[i] = s.minted
	c.claims++
}

// conform makes a step towards the layout. An owner that is to go releases the shard first.
func (c *churned) conform(s *churnedShard, i int) {
	self := on(s.m, c.nodes[i].id)
	step := owner.NextStep(topology.WantedIn(s.set), s.m, self)
	switch step.Kind {
	case owner.HandOver:
		s.leases[i].End()
		s.claim.Released = true
		for _, r := range s.set.GetReplicas() {
			id := r.GetNode()
			if k := c.index(id); k != i && s.m.Voters[on(s.m, id)] != "" && c.nodes[k].works() {
				s.leader, s.t0 = k, c.now
				s.term++
				return
			}
		}
		s.leader, s.silent = -1, c.now
	case owner.Promote:
		late := c.r.IntN(10) != 0
		for id, node := range s.m.Learners {
			late = late || topology.WantedIn(s.set)[id] != "" && !c.nodes[c.index(node)].works()
		}
		switch {
		case late:
		case len(s.set.GetLeaving()) > 0:
			s.ready = s.set.GetGeneration()
		default:
			carryOut(s.m, step)
		}
	case owner.AddLearner:
		carryOut(s.m, step)
	case owner.Remove:
		s.removed[step.Replica] = true
		carryOut(s.m, step)
	}
}

// write has every node that believes to own the shard write, also those whose last write arrives
// late. The log accepts by the stamp.
func (c *churned) write(k int, s *churnedShard) {
	believers := 0
	for i := range c.nodes {
		if c.nodes[i].up && s.leases[i].Good(c.now) {
			believers++
		}
		if s.tokens[i] == 0 || !s.claim.AcceptsStamp(s.tokens[i]) || s.leader < 0 {
			continue
		}
		if s.tokens[i] < s.written {
			c.t.Fatalf("%v: shard %d: a write under token %d was accepted after one under %d", c.now, k, s.tokens[i], s.written)
		}
		s.written = s.tokens[i]
	}
	if believers > 1 {
		c.t.Fatalf("%v: shard %d has %d owners", c.now, k, believers)
	}
}

// While nodes start, stop and pause every two seconds and replicas move, no shard has two owners at
// once and owners' writes never interleave. Afterwards every shard has an owner and its replicas.
//
// See https://github.com/apache/helix/issues/1027.
func TestOwnership_ExclusiveUnderChurn(t *testing.T) {
	t.Parallel()
	shards := 32
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		shards = 256
	}
	for _, nodes := range []int{3, 5, 8, 12, 30} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			c := newChurned(t, uint64(nodes), nodes, shards)
			for ; c.now < churnBusy+3*time.Minute; c.now += churnTick {
				if c.now < churnBusy && c.now%(2*time.Second) == 0 {
					c.churn()
				}
				if c.now == churnBusy {
					for i := range c.nodes {
						c.nodes[i].paused = false
						if !c.nodes[i].up {
							c.nodes[i].up, c.nodes[i].since = true, c.now
						}
					}
				}
				if c.now%time.Second == 0 {
					c.plan()
				}
				for k := range c.shards {
					s := &c.shards[k]
					c.elect(s)
					c.own(s)
					c.write(k, s)
				}
			}
			for k := range c.shards {
				s := &c.shards[k]
				if s.leader < 0 || !s.leases[s.leader].Good(c.now) {
					t.Errorf("shard %d has no owner in the end", k)
				}
				step := owner.NextStep(topology.WantedIn(s.set), s.m, on(s.m, c.nodes[max(s.leader, 0)].id))
				if step.Kind != owner.Settled || len(s.set.GetLeaving()) > 0 {
					t.Errorf("shard %d is not settled in the end: %v of %v, %v", k, step, s.set, s.m)
				}
			}
			t.Logf("%d claims", c.claims)
		})
	}
}

// on is the replica that a node has, 0 if none.
func on(m owner.Members, node string) uint64 {
	for _, all := range []map[uint64]string{m.Learners, m.Voters} {
		for id, n := range all {
			if n == node {
				return id
			}
		}
	}
	return 0
}

// carryOut makes one step.
func carryOut(m owner.Members, s owner.Step) {
	delete(m.Voters, s.Replica)
	delete(m.Learners, s.Replica)
	switch s.Kind {
	case owner.AddLearner:
		m.Learners[s.Replica] = s.Node
	case owner.Promote:
		m.Voters[s.Replica] = s.Node
	}
}

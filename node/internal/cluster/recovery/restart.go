package recovery

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// restartRetryDelay is how soon a restarting node asks a peer again, which may be starting too.
const restartRetryDelay = 50 * time.Millisecond

// A restartAnswer says that a peer has sent its layouts.
type restartAnswer struct {
	node    string
	running bool  // the peer runs its replicas
	led     []int // the shards in which the peer hears from a leader
}

// LearnBeforeRestart learns of the recoveries that this node has missed. Call it before the replicas
// start. It returns datadir.ErrExpelled if a recovery has removed the node. It blocks until
// owner.MayResume allows the start, which takes a few round trips unless peers are silent.
func (s *Service) LearnBeforeRestart(ctx context.Context) error {
	if s.Peers.Expelled(s.self()) {
		return datadir.ErrExpelled
	}
	if !s.Runtime.Config.NoReplicas || slices.Contains(s.Cluster.Nodes(), s.self()) {
		s.awaitPeers(ctx)
	}
	return s.Runtime.Err() // A notice, or the refusal of a request, has failed an expelled node.
}

func (s *Service) awaitPeers(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, max(noticeWait, s.Runtime.Timing().Election/2))
	defer cancel()
	nodes := s.Cluster.Nodes()
	check := owner.RestartCheck{Nodes: len(nodes)}
	asked, answered := map[string]bool{}, 0
	stored := s.storedReplicas()
	var led []int
	answers := make(chan restartAnswer)
	seeking := s.Peers.Gossip.Sought() // The seeds may lead to members that this node has never met.
	for {
		changed := s.Peers.Gossip.Changed()
		for _, id := range s.possibleSurvivors() {
			if !asked[id] {
				asked[id] = true
				wg.Go(func() { s.askUntilAnswered(ctx, id, answers) }) // Stops with the answer or with ctx.
			}
		}
		check.AllAnswered = seeking == nil && answered == len(asked)
		if owner.MayResume(check) {
			return
		}
		select {
		case a := <-answers:
			answered++
			if a.running && slices.Contains(nodes, a.node) {
				check.Running++
				led = append(led, a.led...)
				check.GroupsLed = covers(led, stored)
			}
		case <-seeking:
			seeking = nil
		case <-changed:
		case <-ctx.Done():
			check.Waited = true
		}
	}
}

// storedReplicas returns the replicas that will restart, or nil if they cannot be listed. The layouts
// would not do, because a replica that is no longer wanted also restarts, and may still vote.
func (s *Service) storedReplicas() []raft.Replica {
	if s.Raft == nil {
		return nil
	}
	stored, err := s.Raft.Found()
	if err != nil {
		return nil
	}
	return stored
}

// covers reports whether there are replicas, and all of them belong to the shards.
func covers(shards []int, replicas []raft.Replica) bool {
	uncovered := func(r raft.Replica) bool { return !slices.Contains(shards, int(r.Shard)) }
	return len(replicas) > 0 && !slices.ContainsFunc(replicas, uncovered)
}

// ping answers with the shards in which this node leads, or hears from a leader.
func (s *Service) ping(context.Context, string, []byte) ([]byte, error) {
	var led []int
	for id := range s.Cluster.Layouts() {
		local := s.local(id)
		if local.LeaderOpinion(local.LocalReplica()).GetOpinion() == wire.CanvassReply_LEADER_ALIVE {
			led = append(led, id)
		}
	}
	return json.Marshal(led)
}

// possibleSurvivors returns the other nodes that may know of a recovery. The layouts are not enough,
// because a node whose replicas were replaced still has copies from which it can recover.
func (s *Service) possibleSurvivors() []string {
	remembered := slices.Collect(maps.Keys(s.Peers.Known.Peers()))
	all := set(s.Cluster.Nodes(), s.members(false), remembered)
	return slices.DeleteFunc(all, func(id string) bool { return id == s.self() || s.Peers.Expelled(id) })
}

func (s *Service) askUntilAnswered(ctx context.Context, node string, answers chan<- restartAnswer) {
	answer, ok := s.learnFrom(ctx, node)
	for !ok {
		if !syncx.Sleep(ctx, restartRetryDelay) {
			return
		}
		answer, ok = s.learnFrom(ctx, node)
	}
	select {
	case answers <- answer:
	case <-ctx.Done():
	}
}

// learnFrom adopts the recoveries that a peer knows, and reports whether the peer has answered. Every
// release sends its plan even while it is starting, so the nodes of a cold start do not block each other.
func (s *Service) learnFrom(ctx context.Context, node string) (restartAnswer, bool) {
	addr := s.Peers.LastAddr(node)
	if addr == "" {
		return restartAnswer{}, false
	}
	header := s.Peers.Header()
	header.Cluster = s.Cluster.Plan.GetCluster()
	// The ping comes first, so that a running peer's layouts include what that peer learned at its start.
	ping := &wire.AskRequest{Header: header, To: node, Topic: []byte(peer.RecoveryPingTopic)}
	pong := &wire.AskReply{}
	running := s.Peers.CallAddrBriefly(ctx, addr, wire.MethodAsk, ping, pong) == nil
	var led []int
	if json.Unmarshal(pong.GetBody(), &led) != nil { // A peer that does not run sends no body.
		led = nil
	}

	reply := &wire.ClusterReply{}
	err := s.Peers.CallAddrBriefly(ctx, addr, wire.MethodCluster, &wire.ClusterRequest{Header: header, Age: uint64(s.Peers.Age())}, reply)
	if err != nil || reply.GetPlan().GetCluster() != header.GetCluster() {
		return restartAnswer{}, false
	}
	s.Cluster.LearnAll(s.laterGroups(reply.GetPlan().GetLayout()))

	// A starting node does not say who it is, and may have taken the address of a silent survivor.
	member, _ := s.Peers.Gossip.Member(node)
	return restartAnswer{node: node, running: running, led: led}, running || member.Addr == addr
}

// laterGroups keeps only the layouts of recoveries that this node has missed. Ordinary changes must wait,
// because the start compares the stored layouts with the stored replicas to detect lost data.
func (s *Service) laterGroups(layouts []*wire.ReplicaSet) []*wire.ReplicaSet {
	later := make([]*wire.ReplicaSet, len(layouts))
	for id, layout := range layouts {
		if known := s.Cluster.Shard(id); known != nil && owner.Epoch(layout.GetGeneration()) > known.Epoch() {
			later[id] = layout
		}
	}
	return later
}

package upgrade

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// A survey asks each process once for its report. It includes the nodes that have no replicas yet,
// because a rollback may begin with a new node.
type survey struct {
	began     time.Duration
	processes map[string]process // the latest process of each node
}

type process struct {
	incarnation uint64
	report      report // from gossip until the process has answered
	answered    bool
	witnessed   bool // the process started during the survey
}

// updateSurvey asks the processes that have not answered yet, and returns what is known.
func (s *Service) updateSurvey(ctx context.Context, v *survey, hosts []string) reports {
	members := s.Peers.Gossip.Select(func(m membership.Member) bool {
		foreign := m.Cluster != "" && m.Cluster != s.Cluster.Plan.GetCluster()
		return !foreign && (!m.NoReplicas || slices.Contains(hosts, m.ID))
	})
	unanswered := v.track(members, s.Runtime.Clock.Now())
	for id, r := range s.poll(ctx, unanswered) {
		v.processes[id] = process{incarnation: v.processes[id].incarnation, report: r, answered: true}
	}
	known := reports{}
	for _, m := range members {
		p := v.processes[m.ID]
		// The raise waits for a node with replicas, whose directory then shows what ran there. Any
		// other node may never return, so gossip is the only evidence of its brief start.
		vanished := p.witnessed && !peer.Up(m) && !slices.Contains(hosts, m.ID)
		if p.answered || vanished {
			known[m.ID] = p.report
		}
	}
	return known
}

// track makes the survey cover exactly these members, and returns the running ones that owe a report.
func (v *survey) track(members []membership.Member, now time.Duration) (unanswered []string) {
	current := make(map[string]process, len(members))
	for _, m := range members {
		p := v.processes[m.ID]
		if p.incarnation != m.Incarnation {
			p = process{incarnation: m.Incarnation, report: reportFromGossip(m), witnessed: now-v.began > peer.Proven}
			p.report.received = now
		}
		current[m.ID] = p
		if !p.answered && peer.Up(m) {
			unanswered = append(unanswered, m.ID)
		}
	}
	v.processes = current
	return unanswered
}

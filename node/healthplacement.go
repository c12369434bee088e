package node

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base/finding"
)

// majorityZone returns the zone that holds most of the shard's voters, or "".
// A single replica depends on its node, so its zone is not worth a mention.
func (s ShardHealth) majorityZone(members map[string]*MemberHealth) string {
	inZone, total := map[string]int{}, 0
	for _, r := range s.Replicas {
		if r.Role == ReplicaJoining {
			continue
		}
		total++
		if m := members[r.Node]; m != nil {
			inZone[m.Zone]++
		}
	}
	for zone, count := range inZone {
		if total > 1 && 2*count > total {
			return zone
		}
	}
	return ""
}

// lastingMajorityZone returns MajorityZone, or "" while a new replica is about to change the voters.
func (s ShardHealth) lastingMajorityZone() string {
	if slices.ContainsFunc(s.Replicas, func(r ReplicaHealth) bool { return r.Role == ReplicaJoining }) {
		return ""
	}
	return s.MajorityZone
}

// overdueFindings names the nodes whose new replicas do not catch up.
func (o *observation) overdueFindings() (all []finding.Finding) {
	for _, m := range o.Members {
		overdue := func(s ShardHealth) bool {
			return o.owners[s.Shard].GetOverdue() && o.owners[s.Shard].GetBehind() == m.ID
		}
		if slices.ContainsFunc(o.Shards, overdue) {
			f := finding.New(finding.ReplicaOverdue, "the new replica of %s on node %s is overdue", o.describeShards(overdue), m.Label())
			f.Next = "unless there is much data to copy, check that node's TCP connections, its disk and its log"
			all = append(all, f.On(m.Label()))
		}
	}
	return all
}

// zoneFindings names the zones whose loss would stop shards.
func (h *Health) zoneFindings() (all []finding.Finding) {
	zones := map[string]bool{}
	for _, s := range h.Shards {
		if zone := s.lastingMajorityZone(); zone != "" {
			zones[zone] = true
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		which := h.describeShards(func(s ShardHealth) bool { return s.lastingMajorityZone() == zone })
		f := finding.New(finding.ZoneMajority, "zone %q holds a majority of the replicas of %s", zone, which)
		all = append(all, f.Advise("spread the nodes evenly over three zones to survive its loss"))
	}
	return all
}

// describeShards counts the shards that match, in words. At least one must match.
func (h *Health) describeShards(match func(ShardHealth) bool) string {
	count := 0
	for _, s := range h.Shards[1:] {
		if match(s) {
			count++
		}
	}
	user := fmt.Sprintf("%d of %d shards", count, len(h.Shards)-1)
	switch {
	case count == 0:
		return "the system shard"
	case match(h.Shards[0]):
		return user + " and the system shard"
	}
	return user
}

// shortageFindings reports shards with fewer replicas than the replication factor.
func (h *Health) shortageFindings() []finding.Finding {
	short := func(s ShardHealth) bool { return s.Shard > 0 && len(s.Replicas) < h.Replicas }
	if !slices.ContainsFunc(h.Shards, short) {
		return nil
	}
	usable := 0
	for _, m := range h.Members {
		if m.takesReplicas() {
			usable++
		}
	}
	advice := "add nodes"
	if usable >= h.Replicas {
		advice = "more are being added"
	}
	f := finding.New(finding.ReplicasTooFew, "%s have fewer than %d replicas", h.describeShards(short), h.Replicas)
	return []finding.Finding{f.Advise(advice)}
}

// markGivenUp sets MemberHealth.GivenUp. It reads the shard map only while a node with replicas is down.
func (n *Node) markGivenUp(ctx context.Context, cl *cluster, h *Health) {
	isMissed := func(m MemberHealth) bool { return !m.Up && m.Replicas > 0 }
	if !slices.ContainsFunc(h.Members, isMissed) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.rt.AttemptTimeout())
	defer cancel()
	shardMap, err := cl.ReadMap(ctx)
	if err != nil { // The health is useful without this detail.
		return
	}
	for i, m := range h.Members {
		h.Members[i].GivenUp = isMissed(m) && shardMap.Away[m.ID] && !shardMap.WaitingFor[m.ID]
	}
}

package node

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// steadyWorkers returns the members that are up and have run Own for a minute. It omits younger workers,
// so that a start or a rollout causes no warning.
func (o *observation) steadyWorkers() (workers []MemberHealth) {
	for _, m := range o.Members {
		if o.peers[m.ID].SteadyWorker && m.Up {
			workers = append(workers, m)
		}
	}
	return workers
}

// mayOwn reports whether the cluster gives shards to the node.
func (m MemberHealth) mayOwn() bool { return !m.NoReplicas && !m.Draining && !m.Removed }

// unattendedFindings names the shards for which no callback of Own runs. Shards with the same cause share
// a finding.
func (o *observation) unattendedFindings() (all []finding.Finding) {
	workers := o.steadyWorkers()
	shards := map[string][]int{} // by cause
	cures := map[string]string{} // by cause
	for _, s := range o.Shards {
		if s.Unattended {
			cause, cure := o.whyUnattended(s, workers)
			shards[cause] = append(shards[cause], s.Shard)
			cures[cause] = cure
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(shards)) {
		text := fmt.Sprintf("no callback of Own has run for a minute on %s, because %s", o.listShards(shards[cause]), cause)
		all = append(all, base.Work{Kind: base.WorkOwn}.Finding(finding.ShardsUnattended, text).Advise(cures[cause]))
	}
	return all
}

// listShards counts some user shards, and lists the first few.
func (o *observation) listShards(shards []int) string {
	var numbers []string
	for _, shard := range shards[:min(len(shards), maxListed)] {
		numbers = append(numbers, strconv.Itoa(shard))
	}
	if len(shards) > maxListed {
		numbers = append(numbers, "...")
	}
	return fmt.Sprintf("%d of %d shards (%s)", len(shards), len(o.Shards)-1, strings.Join(numbers, ", "))
}

func (o *observation) whyUnattended(s ShardHealth, workers []MemberHealth) (cause, cure string) {
	switch {
	case slices.ContainsFunc(workers, func(m MemberHealth) bool { return m.ID == s.Owner }):
		return "their owners have no free slot", "raise OwnOptions.Max, add workers, or fix a callback that does not return"
	case !slices.ContainsFunc(workers, MemberHealth.mayOwn):
		return "only nodes that drain or have NoReplicas call Own", "call Own on nodes with replicas, or use a pool"
	case o.peers[s.Owner].Runs: // Placement takes the owner for a worker, so the shard will not move by itself.
		return "their owners do not call Own, but attract shards with a call handler, a task set, entities or the etcd API",
			"call Own on those nodes too, or run that work only on nodes that call Own"
	}
	return "their owners do not call Own", "call Own on more nodes with replicas, and check that the workers are fit and have disk space"
}

// missingOwnFindings names the calls of Own that some worker has made for ten minutes, and that the owners of some
// shards do not make. An owner without any call is left to unattendedFindings.
func (o *observation) missingOwnFindings() (all []finding.Finding) {
	expected := slices.Clone(o.ownCalls.GetSteady())
	for _, owner := range o.owners {
		expected = append(expected, owner.GetOwnCalls().GetSteady()...)
	}
	slices.SortFunc(expected, bytes.Compare)
	for _, name := range slices.CompactFunc(expected, bytes.Equal) {
		var shards []int
		var nodes []string
		for _, s := range o.Shards[1:] {
			if lacksOwnCall(o.owners[s.Shard].GetOwnCalls(), name) {
				shards = append(shards, s.Shard)
				nodes = append(nodes, cmp.Or(o.peers[s.Owner].label, s.Owner))
			}
		}
		if len(shards) == 0 {
			continue
		}
		slices.Sort(nodes)
		nodes = slices.Compact(nodes)
		call := fmt.Sprintf("Own %q", name)
		if len(name) == 0 {
			call = "Own without a name"
		}
		text := fmt.Sprintf("the callback of %s does not run for %s, because that call is missing on %s", call, o.listShards(shards), listNodes(nodes))
		f := base.Work{Kind: base.WorkOwn, Name: string(name)}.Finding(finding.OwnMissing, text)
		all = append(all, f.On(nodes...).Advise("make the same calls with the same names on all workers, or give each role a pool"))
	}
	return finding.Limit(all, "callbacks of Own do not run for all shards")
}

// lacksOwnCall is false if the calls are unknown.
func lacksOwnCall(calls *wire.OwnCalls, name []byte) bool {
	matches := func(other []byte) bool { return bytes.Equal(other, name) }
	return calls != nil && !slices.ContainsFunc(calls.GetSteady(), matches) && !slices.ContainsFunc(calls.GetRecent(), matches)
}

// surplusFindings names the workers that have no shard because there are too few shards. One spare worker
// is a common reserve, and a single shard is the way to run one active worker with standbys.
func (o *observation) surplusFindings() []finding.Finding {
	shards := o.Shards[1:]
	var idle []string
	eligible := slices.DeleteFunc(o.steadyWorkers(), func(m MemberHealth) bool { return !m.mayOwn() })
	for _, m := range eligible {
		if !slices.ContainsFunc(shards, func(s ShardHealth) bool { return s.Owner == m.ID }) {
			idle = append(idle, m.Label())
		}
	}
	hasSurplus := len(shards) > 1 && len(eligible) > len(shards)+1
	if !hasSurplus || o.mayBeSurge(eligible, len(shards)) {
		return nil
	}
	f := finding.New(finding.WorkersSurplus, "%d workers run Own for only %d shards, so %s have no shard", len(eligible), len(shards), listNodes(idle))
	return []finding.Finding{f.On(idle...).Advise("run fewer workers, or use a pool, which can have more partitions")}
}

// mayBeSurge reports whether a rollout can explain a surplus: some worker is young, and no release has over
// a quarter more workers than shards. The quarter is the default surge of Kubernetes, and covers programs
// that set no Release.
func (o *observation) mayBeSurge(workers []MemberHealth, shards int) bool {
	inRelease, most := map[string]int{}, 0
	for _, m := range workers {
		release := o.peers[m.ID].Release
		inRelease[release]++
		most = max(most, inRelease[release])
	}
	young := func(m MemberHealth) bool { return o.peers[m.ID].uptime < base.RolloutStepTime }
	return most <= shards+(shards+3)/4 && slices.ContainsFunc(workers, young)
}

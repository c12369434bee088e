package work

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
)

// healthPatience is how long a set must fail before the cluster is degraded. It is no less than the time
// after which a node announces warnings.
const healthPatience = 30 * time.Second

// A Summary describes one set on this node.
type Summary struct {
	Set     Name
	Working int  // keys whose run has lasted or returned nil
	Awaited bool // the latest probe has failed because of this set, which has not worked since
}

// Summaries describes the sets that this node runs. It visits every key.
func (m *Monitor) Summaries() (all []Summary) {
	for _, s := range m.allSets() {
		local := s.keys(time.Now(), 0)
		// Outside Kubernetes, the probe that failed may have been the last.
		awaited := m.gate.awaited.Load() == s && !s.cleared(local)
		all = append(all, Summary{Set: s.name, Working: local.count(key.works), Awaited: awaited})
	}
	return all
}

// FailingEverywhere reports the sets that have several keys, all of which keep failing. It asks no peer
// unless some node has announced warnings. It returns nothing beside a peer that is silent or of an earlier
// release, because its keys may work.
func (m *Monitor) FailingEverywhere(ctx context.Context) (all []finding.Finding) {
	warns := func(p membership.Member) bool { return p.HasWarnings && p.State == membership.Alive }
	warning := len(m.peers.Gossip.Select(warns))
	if warning == 0 {
		return nil
	}
	own := m.reports(question{})
	found := m.survey(ctx, question{}, m.peersInOrder(warns), func(s survey) bool {
		refuted := len(allFailing(slices.Concat(own, s.reports))) == 0
		// If every node warns, a large sample has to do.
		return refuted && s.asked >= min(warning, maxBatch) || s.asked >= maxBatch && warning > s.asked
	})
	if !found.complete() {
		return nil
	}
	parts := map[base.WorkKind]string{base.WorkOwn: "shards", base.WorkPool: "partitions"}
	for _, set := range allFailing(slices.Concat(own, found.reports)) {
		text := fmt.Sprintf("all %s of %v keep failing", cmp.Or(parts[set.Kind], "keys"), set)
		all = append(all, set.finding(finding.AllKeysFailing, text))
	}
	return all
}

func (n Name) finding(code finding.Code, text string) finding.Finding {
	return base.Work{Kind: n.Kind, Name: n.Name}.Finding(code, text)
}

func allFailing(reports []report) []Name {
	sums, nodes := map[Name]report{}, map[Name]int{}
	for _, r := range reports {
		sum := sums[r.Set]
		sum.Started += r.Started
		sum.Failing += r.Failing
		sum.LongFailing += r.LongFailing
		sums[r.Set] = sum
		nodes[r.Set]++
	}
	maps.DeleteFunc(sums, func(name Name, sum report) bool {
		// Released programs rely on a mere warning for callbacks that only one node runs.
		several := sum.Failing > 1 && (name.Kind == base.WorkTask || name.Kind == base.WorkLoop || nodes[name] > 1)
		return !several || sum.Failing < sum.Started || sum.LongFailing == 0
	})
	return slices.SortedFunc(maps.Keys(sums), func(a, b Name) int { return strings.Compare(a.String(), b.String()) })
}

// RunsOnPeer reports whether some peer has keys of a set.
func (m *Monitor) RunsOnPeer(ctx context.Context, name Name) bool {
	found := func(s survey) bool { return len(s.reports) > 0 }
	return found(m.survey(ctx, question{Set: name}, m.peersInOrder(func(membership.Member) bool { return true }), found))
}

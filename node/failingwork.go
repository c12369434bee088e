package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
)

// warningsTopic is the topic under which a node answers with its ownWarnings, as a JSON array.
const warningsTopic = "oarlock/warnings"

// judgeWork adds the nodes that are UnfitWork, and the sets that fail everywhere, to an otherwise complete
// verdict.
func (h *Health) judgeWork(failing []work.Name) {
	for _, m := range h.Members {
		if m.Unfit == UnfitWork && m.State != MemberFailed {
			h.Problems = append(h.Problems, fmt.Sprintf("node %s is unfit for work: %s", m.Label(), m.Unfit.Describe()))
		}
	}
	parts := map[base.WorkKind]string{base.WorkOwn: "shards", base.WorkPool: "partitions"}
	for _, set := range failing {
		h.Problems = append(h.Problems, fmt.Sprintf("all %s of %v keep failing", cmp.Or(parts[set.Kind], "keys"), set))
	}
	if h.Verdict == VerdictHealthy && len(h.Problems) > 0 {
		h.Verdict, h.OnlyWorkFails = VerdictDegraded, true
	}
}

// ownWarnings describes the work that keeps failing on this node, and replicas that are too large for
// its shutdown. Neither changes the verdict, because a rollout that waits for a healthy cluster may
// bring the fix. The texts omit the errors, which may quote the service's data.
func (n *Node) ownWarnings() (all []string) {
	for _, s := range n.rt.Failures.Summaries() {
		if s.Failing > 0 {
			all = append(all, describeFailing(s))
		}
	}
	all = append(all, n.rt.Failures.Warnings()...)
	if more := len(all) - maxListed; more > 0 {
		all = append(all[:maxListed], fmt.Sprintf("work keeps failing in %d more pools or task sets", more))
	}
	if warning := n.outgrown.warning.Load(); warning != nil {
		all = append(all, *warning)
	}
	return all
}

func describeFailing(s base.FailureSummary) string {
	var text string
	switch s.Kind {
	case base.WorkOwn:
		text = "the callback of Own keeps failing for shard " + s.FirstKey
	case base.WorkPool:
		text = fmt.Sprintf("the callback of pool %q keeps failing for partition %s", s.Name, s.FirstKey)
	case base.WorkTask:
		text = fmt.Sprintf("task set %q keeps failing for key %.128q", s.Name, s.FirstKey)
	}
	if s.Failing > 1 {
		text += fmt.Sprintf(" and %d more", s.Failing-1)
	}
	if s.FirstStuck {
		text += ": its run is overdue to stop, and the key waits until the run returns or a restart fences it"
	}
	return text
}

func (n *Node) answerWarnings(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(n.ownWarnings())
}

// memberWarnings collects the ownWarnings of the first few live members that have announced any, and
// names the remaining members.
func (n *Node) memberWarnings(ctx context.Context) (all []string) {
	ctx, cancel := context.WithTimeout(ctx, n.rt.AttemptTimeout())
	defer cancel()
	members := slices.DeleteFunc(n.clusterMembers(), func(m membership.Member) bool {
		return m.State != MemberAlive || !m.HasWarnings
	})
	answers, answered := make([][]string, len(members)), make([]bool, len(members))
	var wg sync.WaitGroup
	for i, m := range members[:min(len(members), maxListed)] {
		wg.Go(func() { // Stops with the answer or with ctx.
			b, err := n.Ask(ctx, m.ID, warningsTopic, nil)
			answered[i] = err == nil && json.Unmarshal(b, &answers[i]) == nil
		})
	}
	wg.Wait()
	var remaining []string
	for i, m := range members {
		label := n.member(m).Label()
		if !answered[i] {
			remaining = append(remaining, label)
		}
		for _, text := range answers[i] {
			all = append(all, "node "+label+": "+text)
		}
	}
	slices.Sort(all)
	if len(remaining) > 0 {
		all = append(all, listNodes(remaining)+": work keeps failing, or the shutdown time is too short")
	}
	return all
}

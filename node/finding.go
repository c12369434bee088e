package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/codes"
)

// maxListed limits the nodes and the shards that one finding names.
const maxListed = finding.MaxListed

// A Finding is one fault that [Node.Health] has found. Programs should rely on its code and its columns,
// which are Verdict, BlocksRestart and Alert. The texts are for people and may change.
type Finding struct {
	// Code names the sort of fault, for example "task-unattended". It is a label of the metric
	// oarlock_findings, and an anchor in docs/runbooks.md. Later releases may add codes.
	Code string `json:"code"`
	// Nodes has the names of the nodes that have the fault. It is empty for a fault of the whole cluster.
	Nodes []string `json:"nodes,omitempty"`
	// Kind and Name identify the work, such as "task" and the name of the set. They are public.
	Kind string `json:"kind,omitempty"`
	Name string `json:"name,omitempty"`
	// Key is the key, or the name of the lock, election or job. If it is set, Text contains the
	// service's data too. The admin API hides both from callers without the permission to read.
	Key string `json:"key,omitempty"`
	// Text says what is wrong, and Next says what to do.
	Text string `json:"text"`
	Next string `json:"next"`

	// Verdict is the best verdict of a cluster with this finding. It is [VerdictHealthy] for a warning.
	Verdict Verdict `json:"verdict"`
	// BlocksRestart means that "oarlock wait" fails. A fault of the service's own work blocks no
	// restart, because the restart may bring the fix.
	BlocksRestart bool `json:"blocks_restart,omitempty"`
	// Alert is the rule of package metrics that fires if the fault lasts, or empty.
	Alert string `json:"alert,omitempty"`
}

// String returns the finding in one line. It omits Next if that is only the general step for the code.
func (f Finding) String() string {
	if f.Next == "" || f.Next == codes.GeneralStep(finding.Code(f.Code)) {
		return f.Text
	}
	return f.Text + ": " + f.Next
}

// publish adds the columns of the code. They travel with the finding, so that a node can judge a code of a
// newer release.
func publish(f finding.Finding) Finding {
	row := codes.Table()[f.Code]
	return Finding{
		Code: string(f.Code), Nodes: f.Nodes, Kind: f.Kind, Name: f.Name, Key: f.Key,
		Text: f.Text, Next: cmp.Or(f.Next, codes.GeneralStep(f.Code)),
		Verdict: Verdict(row.Verdict), BlocksRestart: row.BlocksRestart, Alert: row.Alert,
	}
}

func publishAll(found []finding.Finding) (all []Finding) {
	for _, f := range found {
		all = append(all, publish(f))
	}
	return all
}

// splitFindings separates the findings that affect the verdict from the others.
func splitFindings(all []Finding) (problems, warnings []Finding) {
	for _, f := range all {
		if f.Verdict == VerdictHealthy {
			warnings = append(warnings, f)
		} else {
			problems = append(problems, f)
		}
	}
	return problems, warnings
}

func describeFindings(all []Finding) (texts []string) {
	for _, f := range all {
		texts = append(texts, f.String())
	}
	return texts
}

func blocksRestart(all []Finding) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.BlocksRestart })
}

func listNodes(labels []string) string {
	slices.Sort(labels)
	switch more := len(labels) - maxListed; {
	case len(labels) == 1:
		return "node " + labels[0]
	case more > 0:
		return fmt.Sprintf("nodes %s and %d more", strings.Join(labels[:maxListed], ", "), more)
	}
	return "nodes " + strings.Join(labels, ", ")
}

package cli

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

// The status shows each finding with its next step, whichever release has answered.
func TestStatus_NextSteps(t *testing.T) {
	problem := func(text, next string) node.Finding {
		return node.Finding{Text: text, Next: next, Verdict: node.VerdictDegraded}
	}
	for name, tt := range map[string]struct {
		status admin.Status
		want   string
	}{
		"Findings": {
			admin.Status{Findings: []node.Finding{problem("a", "fix a"), {Text: "b", Next: "fix b", Verdict: node.VerdictHealthy}}},
			"Problems:\n  - a\n    Next: fix a\n\nWarnings:\n  - b\n    Next: fix b\n",
		},
		"Repetitions": {
			admin.Status{Findings: []node.Finding{problem("a", "fix"), problem("a", "fix"), problem("b", "fix"), problem("c", "wait")}},
			"Problems:\n  - a (2 times)\n  - b\n    Next: fix\n  - c\n    Next: wait\n",
		},
		"OldRelease": {
			admin.Status{Problems: []string{"node a has failed"}, Warnings: []string{"node a is down: start that node"}},
			"Problems:\n  - node a has failed\n\nWarnings:\n  - node a is down: start that node\n",
		},
	} {
		s := answering(t, map[string]any{"status": tt.status})
		s.Start()
		if out, _ := execute(t, s.URL, "status"); !strings.Contains(out, tt.want) {
			t.Errorf("%s: got %q, want %q", name, out, tt.want)
		}
	}
}

//go:build integration

package metrics

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/codes"
)

// Every code has its columns, a step and an anchor in the runbooks, whose row agrees with the table. Its alert fires
// under promtool, and no code with an older alert also raises OarlockWorkNotRunning.
func TestCodes(t *testing.T) {
	table := codes.Table()
	declared := submatches(`Code = "([a-z-]+)"`, read(t, "../internal/base/finding/code.go"))
	if len(declared) != len(table) {
		t.Errorf("got %d constants and %d rows", len(declared), len(table))
	}
	runbooks := read(t, "../../docs/runbooks.md")
	// TestAlerts_Promtool runs these cases, in each of which an alert must fire.
	firing := submatches(`alertname: (\w+)\n +eval_time: \w+\n +exp_alerts:\n +- `, read(t, "testdata/alerts_test.yml"))
	for _, code := range declared {
		row := table[finding.Code(code)]
		if !slices.Contains([]string{codes.Healthy, codes.Degraded, codes.Unavailable}, row.Verdict) {
			t.Errorf("%s: got the verdict %q", code, row.Verdict)
		}
		if row.Verdict == codes.Unavailable && !row.BlocksRestart {
			t.Errorf("%s allows a restart during an outage", code)
		}
		if row.Alert != "" && !slices.Contains(firing, row.Alert) {
			t.Errorf("%s: no test makes its alert %s fire", code, row.Alert)
		}
		line := regexp.MustCompile(`(?m)^.*<a id="` + code + `">.*$`).FindString(runbooks)
		if line == "" {
			t.Errorf("%s has no anchor in the runbooks", code)
		} else if row.Alert != "" && row.Alert != codes.WorkAlert && !strings.Contains(line, "(#"+strings.ToLower(row.Alert)+")") {
			t.Errorf("%s: got %s, want a link to %s", code, line, row.Alert)
		}
	}

	var series, alerts strings.Builder
	for _, code := range slices.Sorted(maps.Keys(table)) {
		alert := table[code].Alert
		fmt.Fprintf(&series, "  - {series: 'oarlock_findings{code=%q,alert=%q}', values: 1x5}\n", code, alert)
		if alert == codes.WorkAlert {
			fmt.Fprintf(&alerts, "    - exp_labels: {code: %s, severity: warning}\n      exp_annotations: {summary: 'Work does not run (%[1]s).', runbook_url: %q}\n",
				code, "https://github.com/oarlock/oarlock/blob/main/docs/runbooks.md#oarlockworknotrunning")
		}
	}
	rules := must(filepath.Abs("alerts.yml"))
	const format = "rule_files: [%q]\ntests:\n- interval: 1m\n  input_series:\n%s  alert_rule_test:\n  - alertname: %s\n    eval_time: 5m\n    exp_alerts:\n%s"
	testRuleText(t, fmt.Sprintf(format, rules, &series, codes.WorkAlert, &alerts))
}

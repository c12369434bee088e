//go:build integration

package metrics

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// submatches returns the first group of each match of pattern.
func submatches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// describedNames returns the names of all metrics that a collector can emit.
func describedNames() (names []string) {
	ch := make(chan *prometheus.Desc, 1000)
	(&Collector{events: newEvents(), sources: sources()}).Describe(ch)
	close(ch)
	for d := range ch {
		names = append(names, submatches(`fqName: "(\w+)"`, d.String())...)
	}
	return names
}

// Each alert fires when it should and stays quiet otherwise.
func TestAlerts_Promtool(t *testing.T) { testRules(t, "testdata/alerts_test.yml") }

// testRules runs a file of rule tests. CI sets OARLOCK_PROMTOOL to the program's path, so that it
// cannot be missing there.
func testRules(t *testing.T, path string) {
	promtool := os.Getenv("OARLOCK_PROMTOOL")
	if promtool == "" {
		var err error
		promtool, err = exec.LookPath("promtool")
		if err != nil {
			t.Skip("install promtool, or set OARLOCK_PROMTOOL to its path")
		}
	}
	read(t, "alerts.yml") // Opening the files keeps go test from caching the result across changes.
	read(t, path)
	if out, err := exec.Command(promtool, "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// Each alert has a test, and links to a runbook of its own.
func TestAlerts_Runbooks(t *testing.T) {
	rules, tests, runbooks := read(t, "alerts.yml"), read(t, "testdata/alerts_test.yml"), read(t, "../../docs/runbooks.md")
	alerts, anchors := submatches(`- alert: (\w+)`, rules), submatches(`runbook_url: \S+/docs/runbooks\.md#(\S+)`, rules)
	if len(alerts) == 0 || len(alerts) != len(anchors) {
		t.Fatalf("got %d alerts and %d links, want one link for each alert", len(alerts), len(anchors))
	}
	for i, name := range alerts {
		if anchors[i] != strings.ToLower(name) || !strings.Contains(runbooks, "\n### "+name+"\n") {
			t.Errorf("%s links to #%s, want a section of its name in the runbooks", name, anchors[i])
		}
		if !strings.Contains(tests, "alertname: "+name+"\n") {
			t.Errorf("%s has no test", name)
		}
	}
}

// The rules and the manual use only metrics that exist, and the manual lists them all.
func TestNames(t *testing.T) {
	names, manual := describedNames(), read(t, "../../docs/metrics.md")
	for _, used := range submatches(`\b(oarlock_\w+?)(?:_sum|_count|_bucket)?\b`, read(t, "alerts.yml")+manual+read(t, "../../docs/runbooks.md")) {
		if !slices.Contains(names, used) {
			t.Errorf("there is no metric %s", used)
		}
	}
	for _, name := range names {
		if !strings.Contains(manual, "| `"+name+"` |") {
			t.Errorf("docs/metrics.md has no row for %s", name)
		}
	}
}

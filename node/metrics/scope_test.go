//go:build integration

package metrics

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// testRuleText runs rule tests that are given as text.
func testRuleText(t *testing.T, text string) {
	path := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	testRules(t, path)
}

// The tests of the alerts also pass if their clusters share a job, and differ only in another label.
func TestAlerts_PromtoolWithSharedJob(t *testing.T) {
	rules, err := filepath.Abs("alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, label := range []string{"namespace", "cluster"} {
		t.Run(label, func(t *testing.T) {
			relabel := strings.NewReplacer("../alerts.yml", rules, `job="`, `job="shop",`+label+`="`, "job: ", "job: shop, "+label+": ")
			testRuleText(t, relabel.Replace(read(t, "testdata/alerts_test.yml")))
		})
	}
}

// No aggregation or join of a rule mixes clusters.
func TestAlerts_KeepClustersApart(t *testing.T) {
	for _, labels := range submatches(`\b(?:by|on) \((.*?)\)`, read(t, "alerts.yml")) {
		if !strings.HasPrefix(labels, "cluster, namespace, job") {
			t.Errorf("a rule groups by (%s), want cluster, namespace and job first", labels)
		}
	}
}

// Each selector of a panel matches only the chosen cluster. Grafana leaves a variable empty if no
// series has its label.
func TestGrafana_PromtoolWithSharedJob(t *testing.T) {
	clusters := []struct{ cluster, namespace string }{{"eu", "prod"}, {"eu", "staging"}, {"us", "prod"}, {"", "prod"}, {"", ""}}
	scope := regexp.MustCompile(`\w+="\$\w+"`)
	var series, checks strings.Builder
	for i, c := range clusters {
		fmt.Fprintf(&series, "  - {series: 'm{job=\"shop\",cluster=%q,namespace=%q}', values: '%d'}\n", c.cluster, c.namespace, 1<<i)
		choose := strings.NewReplacer("$job", "shop", "$cluster", c.cluster, "$namespace", c.namespace)
		for _, q := range grafanaQueries(t) {
			if q.ofVariable {
				continue
			}
			for _, selector := range submatches(`\{(.*?)\}`, q.Expr) {
				matchers := choose.Replace(strings.Join(scope.FindAllString(selector, -1), ","))
				fmt.Fprintf(&checks, "  - {expr: 'sum(m{%s})', eval_time: 1m, exp_samples: [{labels: '{}', value: %d}]}\n", matchers, 1<<i)
			}
		}
	}
	testRuleText(t, "tests:\n- interval: 1m\n  input_series:\n"+series.String()+"  promql_expr_test:\n"+checks.String())
}

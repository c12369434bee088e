//go:build integration

package metrics

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

type grafanaQuery struct {
	Expr, LegendFormat string
	ofVariable         bool
	panel              string // the title
}

// grafanaQueries returns the queries of the dashboard's panels and variables.
func grafanaQueries(t *testing.T) (queries []grafanaQuery) {
	var dashboard struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct {
			Type, Title string
			Targets     []grafanaQuery
		}
	}
	if err := json.Unmarshal([]byte(read(t, "grafana.json")), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("got %d panels, %v", len(dashboard.Panels), err)
	}
	for _, p := range dashboard.Panels {
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("the panel %q has no query", p.Title)
		}
		for _, q := range p.Targets {
			q.panel = p.Title
			queries = append(queries, q)
		}
	}
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			queries = append(queries, grafanaQuery{Expr: strings.Join(submatches(`^label_values\((.*), \w+\)$`, v.Query), ""), ofVariable: true})
		}
	}
	return queries
}

// describedLabels returns the labels of each metric after a scrape.
func describedLabels() map[string][]string {
	ch := make(chan *prometheus.Desc, 1000)
	(&Collector{events: newEvents(), sources: sources()}).Describe(ch)
	close(ch)
	labels := map[string][]string{}
	for d := range ch {
		name := submatches(`fqName: "(\w+)"`, d.String())[0]
		own := submatches(`variableLabels: \{(.*?)\}`, d.String())[0]
		labels[name] = append(strings.Split(own, ","), "cluster", "namespace", "job", "instance", "le")
	}
	return labels
}

// The dashboard names only metrics and labels that exist.
func TestGrafana_Names(t *testing.T) {
	described := describedLabels()
	for _, q := range grafanaQueries(t) {
		names := submatches(`\b(\w+?)(?:_bucket)?(?:\{|$)`, q.Expr)
		if len(names) == 0 || len(names) != strings.Count(q.Expr, "oarlock_") {
			t.Errorf("%s: got the metrics %q, want oarlock's metrics with selectors", q.Expr, names)
		}
		grouped := submatches(`(\w+)`, strings.Join(submatches(`by \((.*?)\)`, q.Expr), ","))
		used := slices.Concat(grouped, submatches(`(\w+)[=!][=~]?"`, q.Expr), submatches(`\{\{(\w+)\}\}`, q.LegendFormat))
		for _, name := range names {
			if described[name] == nil {
				t.Errorf("%s: there is no metric %s", q.Expr, name)
				continue
			}
			for _, label := range used {
				if !slices.Contains(described[name], label) {
					t.Errorf("%s: %s has no label %s", q.Expr, name, label)
				}
			}
		}
	}
}

// Prometheus parses and evaluates each query of the dashboard.
func TestGrafana_Promtool(t *testing.T) {
	test := "tests:\n- interval: 1m\n  promql_expr_test:\n"
	for _, q := range grafanaQueries(t) {
		test += fmt.Sprintf("  - {expr: %q, eval_time: 1m, exp_samples: []}\n", strings.ReplaceAll(q.Expr, "$__rate_interval", "1m"))
	}
	testRuleText(t, test)
}

// The panel of failed calls shows the routed requests that fail, although these are no calls.
func TestGrafana_PromtoolFailedRequests(t *testing.T) {
	queries := grafanaQueries(t)
	i := slices.IndexFunc(queries, func(q grafanaQuery) bool {
		return q.panel == "Failed calls" && strings.Contains(q.Expr, "oarlock_forwarded_requests_total")
	})
	if i < 0 {
		t.Fatal("the panel has no query for routed requests")
	}
	test := "tests:\n- interval: 1m\n  input_series:\n"
	for _, outcome := range []string{"answered", "canceled", "invalid", "unavailable", "unknown", "interrupted"} {
		test += fmt.Sprintf("  - {series: 'oarlock_forwarded_requests_total{outcome=%q}', values: 0+60x5}\n", outcome)
	}
	variables := strings.NewReplacer("$__rate_interval", "2m", "$cluster", "", "$namespace", "", "$job", "", "$instance", "")
	test += fmt.Sprintf("  promql_expr_test:\n  - eval_time: 5m\n    expr: %q\n    exp_samples:\n", variables.Replace(queries[i].Expr))
	for _, outcome := range []string{"unavailable", "unknown", "interrupted"} {
		test += fmt.Sprintf("    - {labels: '{outcome=%q}', value: 1}\n", outcome)
	}
	testRuleText(t, test)
}

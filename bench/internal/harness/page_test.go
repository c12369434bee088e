//go:build integration

package harness

import (
	"strings"
	"testing"
)

// The bars of a workload share a scale, and show the median and the range. The page loads nothing.
func TestReport_Page(t *testing.T) {
	results := newResults()
	for round, rate := range []int{1000, 4000, 2000} {
		results.begin(round)
		results.load("a", Case{Workload: Put}, did(rate))
		results.load("b", Case{Workload: Put}, did(400))
		results.value("a", Case{Workload: IdleCPU}, 0, "% of a core")
	}
	results.notes = []string{"b <failed>"}
	r := report{systems: []System{{Name: "a"}, {Name: "b"}}, results: results}
	var page strings.Builder
	if err := r.page(&page, results.rows()); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		`class="ours" width="50.0%"`: true, `x1="25.0%" x2="100.0%"`: true, `<rect width="10.0%"`: true,
		"<b>2k</b> <small>1k to 4k": true, "b &lt;failed&gt;": true,
		"NaN": false, "src=": false, "href=": false,
	} {
		if got := strings.Contains(page.String(), text); got != want {
			t.Errorf("the page contains %q: got %v, want %v", text, got, want)
		}
	}
}

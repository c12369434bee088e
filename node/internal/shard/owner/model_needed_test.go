//go:build integration && !race

package owner

import (
	"slices"
	"testing"
)

// Every rule is necessary: without it, a reproducible walk violates a guarantee. With the real
// rules, walks from the same seed violate nothing.
func TestModel_Mutants(t *testing.T) {
	for _, x := range slices.Concat(mutants(), voteMutants(), rollCallMutants(), resizeMutants(), noticeMutants()) {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			m := &model{bounds: fixed(), rules: shipped()}
			if x.bounds != nil {
				x.bounds(&m.bounds)
			}
			x.change(&m.rules)
			r := m.walks(1, x.walks, x.steps)
			if r.breach == "" {
				t.Fatalf("%d walks of %d steps broke nothing, want %s", x.walks, x.steps, x.breaks)
			}
			if r.breach[:3] != x.breaks {
				t.Errorf("got %s, want %s", r.breach, x.breaks)
			}
			t.Logf("%s, in %d steps, after %d", r.breach, len(r.trace), r.steps)
			m.rules = shipped()
			if r := m.walks(1, 2000, x.steps); r.breach != "" {
				t.Error(m.report(r))
			}
		})
	}
}

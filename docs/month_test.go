//go:build integration && unix

package docs_test

import (
	"strings"
	"testing"
)

// The month of billing in the guide to testing passes.
func TestMixed_MonthOfBilling(t *testing.T) {
	requireMixed(t)
	t.Parallel()
	p := readPages(t)["docs/testing.md"]
	for _, b := range p.blocks {
		if strings.Contains(b.code, "func TestMonthOfBilling(") {
			source, _ := b.source(p.path, importable(t))
			t.Log(runInModule(t, "billing", save("month_test.go", source)+"go test"))
			return
		}
	}
	t.Fatal("the guide has no month of billing")
}

//go:build integration && unix

package docs_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The samples of the guide to tasks pass the guide's own test, and the tests in testdata.
func TestMixed_TaskGuide(t *testing.T) {
	requireMixed(t)
	t.Parallel()
	tests, err := os.ReadFile("testdata/taskguide_test.go")
	if err != nil {
		t.Fatal(err)
	}
	script := save("guide_test.go", string(tests))
	p, packages := readPages(t)["docs/tasks.md"], importable(t)
	for _, b := range p.blocks {
		if b.language == "go" {
			source, _ := b.source(p.path, packages)
			script += save(fmt.Sprintf("line%d_test.go", b.line), source)
		}
	}
	if !strings.Contains(script, "func TestWork(") {
		t.Fatal("the guide has no test")
	}
	runInModule(t, "usage", script+"go test")
}

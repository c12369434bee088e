package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Only cluster.go imports oarlock. It has at most 60 lines, with its imports, comments and blank lines.
func TestLinesOfGlue(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	lines := 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") && strings.Contains(string(source), `"github.com/oarlock/`) {
			lines += strings.Count(string(source), "\n")
		}
	}
	if lines == 0 || lines > 60 {
		t.Errorf("got %d lines in the files that import oarlock, want 1 to 60", lines)
	}
}

// The migration has the table that package fence defines.
func TestSchema(t *testing.T) {
	want, err := tokens.Schema()
	if err != nil || !strings.Contains(schema, want+";") {
		t.Errorf("got %q, %v, want a statement of schema.sql", want, err)
	}
}

//go:build integration

package oarlock_test

import (
	"slices"
	"testing"
)

// A program that imports only node links no admin API, dashboard, collector or command line. The
// core of client_golang is linked regardless, because Pebble imports it, but nothing of this module
// does, and its HTTP handler stays out.
func TestNodeLinksNoTools(t *testing.T) {
	const prometheus = "github.com/prometheus/client_golang"
	tools := []string{
		module + "/node/admin", module + "/node/metrics", module + "/node/cli",
		"github.com/spf13/cobra", "github.com/spf13/pflag", prometheus + "/prometheus/promhttp",
	}
	linked := func(pattern string) (found []string) {
		for _, p := range goList(t, "-json=ImportPath,Imports", "-deps", pattern) {
			if slices.ContainsFunc(tools, func(tool string) bool { return under(p.ImportPath, tool) }) ||
				under(p.ImportPath, module) && slices.Contains(p.Imports, prometheus+"/prometheus") {
				found = append(found, p.ImportPath)
			}
		}
		return found
	}
	if got := linked("./node"); len(got) > 0 {
		t.Errorf("package node links %v, want none of them", got)
	}
	// The command links them all, which shows that the names above are current.
	all := linked("./node/cmd/oarlock")
	for _, tool := range tools {
		if !slices.Contains(all, tool) {
			t.Errorf("the command does not link %s", tool)
		}
	}
}

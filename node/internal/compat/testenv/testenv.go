// Package testenv keeps the shell's settings for a node away from tests. A test that inherited
// OARLOCK_JOIN or OARLOCK_URL would otherwise act on the user's own cluster.
package testenv

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Isolated runs a package's tests without the shell's settings. A TestMain that also serves as a child
// process calls Run only in the parent, because the child needs the settings that its test gave it.
type Isolated struct{ M *testing.M }

// Run removes every variable of oarlock except the tests' own switches, and then runs the tests.
func (i Isolated) Run() int {
	removeSettings()
	return i.M.Run()
}

func removeSettings() {
	switches := []string{"GOLDEN", "KILLS", "MIXED", "NIGHTLY", "SEED", "SEEDS", "SOAK"}
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if setting, ok := strings.CutPrefix(name, "OARLOCK_"); ok && !slices.Contains(switches, setting) {
			_ = os.Unsetenv(name) // Only a malformed name fails.
		}
	}
}

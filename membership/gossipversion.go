package membership

import (
	"cmp"
	"runtime/debug"
	"slices"
)

// The linker does not check the signatures of sendProbe and sendRound. They are therefore called only
// in the version of memberlist whose source the tests have checked.
const (
	memberlistModule = "github.com/hashicorp/memberlist"
	testedMemberlist = "v0.7.0"
)

// hasUntestedMemberlist reports whether a build has another version of memberlist, or a fork.
func hasUntestedMemberlist(deps []*debug.Module) bool {
	return slices.ContainsFunc(deps, func(m *debug.Module) bool {
		used := cmp.Or(m.Replace, m)
		return m.Path == memberlistModule && (used.Path != m.Path || used.Version != testedMemberlist)
	})
}

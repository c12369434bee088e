// Package finding is how every part of a node reports a fault. A part says what is wrong, and gives the fault a
// code. It does not say how serious the fault is: the table in package codes decides that for all parts.
//
// A fault that one node detects goes on that node's Board. Node.Health collects the boards of all nodes.
package finding

import (
	"cmp"
	"fmt"
	"slices"
)

// MaxListed limits the similar findings that one node reports, and the nodes that one finding names.
const MaxListed = 8

// A Finding is one fault. Package node documents the fields for users.
type Finding struct {
	Code Code
	// Nodes names the nodes that have the fault. On a Board, nil stands for the board's node.
	Nodes []string
	// Kind and Name identify the work, if there is any. They must come from the program, not from its data.
	Kind, Name string
	// Key must be set if the texts contain any of the user's data, and the texts must quote that data with %q.
	// A reader without the permission to read then sees no quoted part other than Name.
	Key string
	// Text says what is wrong. Next says what to do, and is empty if the code's general step will do.
	Text, Next string
}

// New returns a finding that concerns no particular work.
func New(code Code, format string, args ...any) Finding {
	return Finding{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Advise returns the finding with another Next.
func (f Finding) Advise(next string) Finding {
	f.Next = next
	return f
}

// On returns the finding with other Nodes.
func (f Finding) On(nodes ...string) Finding {
	f.Nodes = nodes
	return f
}

// String returns the fault and the advice as one sentence.
func (f Finding) String() string {
	if f.Next == "" {
		return f.Text
	}
	return f.Text + ": " + f.Next
}

// Limit sorts the findings and drops repetitions. It keeps MaxListed findings of each code and kind, so that many
// faults of one sort hide no other sort. One more finding counts the rest as "N more " + what.
func Limit(all []Finding, what string) (kept []Finding) {
	order := func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Text, b.Text))
	}
	slices.SortFunc(all, order)
	all = slices.CompactFunc(all, func(a, b Finding) bool { return order(a, b) == 0 })
	for len(all) > 0 {
		first := all[0]
		end := slices.IndexFunc(all, func(f Finding) bool { return f.Code != first.Code || f.Kind != first.Kind })
		if end < 0 {
			end = len(all)
		}
		kept = append(kept, all[:min(end, MaxListed)]...)
		if more := end - MaxListed; more > 0 {
			name := sharedName(all[MaxListed:end])
			kept = append(kept, Finding{Code: first.Code, Kind: first.Kind, Name: name, Text: fmt.Sprintf("%d more %s", more, what)})
		}
		all = all[end:]
	}
	return kept
}

// sharedName returns the name that all findings have, or "". An alert fires once for each name.
func sharedName(all []Finding) string {
	name := all[0].Name
	if slices.ContainsFunc(all, func(f Finding) bool { return f.Name != name }) {
		return ""
	}
	return name
}

package owner

import "slices"

// A GrantList tells a holder which grants of one session have ended against its will.
//
// Renewals need no owner, so a holder may keep its session while no owner can tell it about a forced
// release. A replica therefore makes a list when it applies such a release, and whenever it loads a state
// that may contain one. It adds the list to each answer until the holder has read it, and the holder reads
// the list before it trusts the answer.
//
// A list describes committed state, so it stays true however late it arrives. Lists are immutable.
type GrantList struct {
	Index     uint64   // the list shows every forced release up to this index of the log
	LastToken uint64   // the list says nothing about later grants
	Held      []uint64 // sorted; may include grants that the holder has released
}

// Ended reports whether the list proves that the session's grant has ended.
func (l GrantList) Ended(grant uint64) bool {
	_, held := slices.BinarySearch(l.Held, grant)
	return grant <= l.LastToken && !held
}

// NewerThan reports whether the list may show a release that a list with the given index does not.
func (l GrantList) NewerThan(index uint64) bool { return l.Index > index }

// Without returns the list at a later index, given all forced releases in between. ok is false if one of
// those grants is later than the list, which must then be made from the state again.
func (l GrantList) Without(forced []uint64, index uint64) (next GrantList, ok bool) {
	if slices.Max(forced) > l.LastToken {
		return GrantList{}, false
	}
	held := slices.DeleteFunc(slices.Clone(l.Held), func(t uint64) bool { return slices.Contains(forced, t) })
	return GrantList{Index: index, LastToken: l.LastToken, Held: held}, true
}

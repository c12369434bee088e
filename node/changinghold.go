package node

import (
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/client/session"
)

// A changingHold rests on other holds, which it can exchange while it stays valid. The run of a task
// is such a hold: it can outlast the ownership under which it began.
type changingHold interface {
	// Current returns the holds that guard a write now, all in one shard. It returns none once the
	// hold has ended.
	Current() []Hold
	// Unwrap returns a hold that identifies the shard and the cluster.
	Unwrap() Hold
	// Replaces reports whether h is among the holds under which this hold began. Beside the changing
	// hold, such a hold is no guard of its own.
	Replaces(h Hold) bool
}

// withoutReplaced returns the holds that no changing hold among them replaces.
func withoutReplaced(holds []Hold) []Hold {
	kept := slices.Clone(holds)
	for _, h := range holds {
		if changing, ok := h.(changingHold); ok {
			kept = slices.DeleteFunc(kept, changing.Replaces)
		}
	}
	return kept
}

// changingGuards returns guards that follow h.
func changingGuards(h changingHold) session.Guards {
	return func() []*fsmpb.Guard {
		holds := h.Current()
		if len(holds) == 0 {
			return []*fsmpb.Guard{{Kind: fsmpb.Guard_SESSION}} // No session has the token 0.
		}
		guards := make([]*fsmpb.Guard, len(holds))
		for i, part := range holds {
			guards[i], _, _, _ = guardOf(part) // Each of these holds has a grant.
		}
		return guards
	}
}

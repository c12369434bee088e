package raft

import (
	"fmt"
	"slices"
	"strings"
)

// The linker silently makes a new, zero variable for a name that dragonboat no longer has. None of
// these settings is zero in dragonboat, and errUnlinked is initialized before init changes them.
var errUnlinked = checkLinked(map[string]uint64{
	"receiveQueueLen":         receivedMessages,
	"incomingProposalsMaxLen": proposals,
	"incomingReadIndexMaxLen": queuedReads,
	"pendingProposalShards":   proposalTables,
	"entrySliceSize":          entriesInMemory,
	"minEntrySliceSize":       freeInMemory,
	"syncTaskInterval":        syncInterval,
	"maxEntriesToApplySize":   bytesToApply,
	"maxEntrySize":            bytesToSend,
})

// CheckBuild returns an error if the program's version of dragonboat lacks a setting that this
// package must change.
func CheckBuild() error { return errUnlinked }

func checkLinked(settings map[string]uint64) error {
	var missing []string
	for name, value := range settings {
		if value == 0 {
			missing = append(missing, name)
		}
	}
	if missing == nil {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("the program was built with a version of github.com/lni/dragonboat/v4 that lacks %s: "+
		"pin the version in oarlock's go.mod with a replace directive", strings.Join(missing, ", "))
}

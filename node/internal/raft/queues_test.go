package raft

import "testing"

// defaults holds dragonboat's settings before this package changes them. Variables are initialized
// before any init function runs.
var defaults = [7]uint64{receivedMessages, proposals, entriesInMemory, freeInMemory, bytesToApply, bytesToSend, queuedReads}

func TestQueues(t *testing.T) {
	if want := [7]uint64{1024, 2048, 512, 96, 64 << 20, 64 << 20, 4096}; defaults != want {
		t.Errorf("the library has sizes of %d, and had %d when those here were chosen: look whether they still fit", defaults, want)
	}
}

// The slice sizes are set before a program can run its own Raft host, which reads them without a
// lock. The queues of that host stay unchanged.
func TestQueues_OfOthers(t *testing.T) {
	if got, want := [4]uint64{receivedMessages, proposals, entriesInMemory, freeInMemory}, [4]uint64{defaults[0], defaults[1], 4, 1}; got != want {
		t.Errorf("before any host is open: got sizes of %d, want %d", got, want)
	}
}

package raft

import "testing"

// defaults are what the library has before this package changes it: variables are made before any init runs.
var defaults = [6]uint64{receivedMessages, proposals, entriesInMemory, freeInMemory, bytesToApply, bytesToSend}

func TestQueues(t *testing.T) {
	if want := [6]uint64{1024, 2048, 512, 96, 64 << 20, 64 << 20}; defaults != want {
		t.Errorf("the library has sizes of %d, and had %d when those here were chosen: look whether they still fit", defaults, want)
	}
}

// The slices' sizes are set before a program can run a Raft host of its own, which reads them without a lock; and its queues stay as they are.
func TestQueues_OfOthers(t *testing.T) {
	if got, want := [4]uint64{receivedMessages, proposals, entriesInMemory, freeInMemory}, [4]uint64{defaults[0], defaults[1], 4, 1}; got != want {
		t.Errorf("before any host is open: got sizes of %d, want %d", got, want)
	}
}

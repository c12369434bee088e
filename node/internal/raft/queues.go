package raft

import (
	"sync"
	_ "unsafe" // for go:linkname
)

// The library makes queues for very many proposals at one time, about 1 MiB for each replica, and a slice of 48 KiB for nearly each entry that is applied. Here a shard
// proposes one entry at a time, with all that has come; and a message that finds no room is sent again. It reads these sizes from a file in the working directory of the process,
// which a library cannot ask for, so they are set here. TestQueues tells if another version no longer has them.

//go:linkname receivedMessages github.com/lni/dragonboat/v4.receiveQueueLen
var receivedMessages uint64 // of a replica

//go:linkname proposals github.com/lni/dragonboat/v4.incomingProposalsMaxLen
var proposals uint64 // of a replica

//go:linkname entriesInMemory github.com/lni/dragonboat/v4/internal/raft.entrySliceSize
var entriesInMemory uint64 // that a new slice has room for

//go:linkname freeInMemory github.com/lni/dragonboat/v4/internal/raft.minEntrySliceSize
var freeInMemory uint64 // entries; with less room a slice is replaced. Always less than entriesInMemory

// A replica that starts reads its log again, and one that is far behind is sent it, 64 MiB of entries at a time: for all shards together that is more memory than many nodes have, and
// on a slow network heartbeats come too late behind it.

//go:linkname bytesToApply github.com/lni/dragonboat/v4/internal/raft.maxEntriesToApplySize
var bytesToApply uint64 // of entries, or one entry

//go:linkname bytesToSend github.com/lni/dragonboat/v4/internal/raft.maxEntrySize
var bytesToSend uint64 // of entries in a message, or one entry

// These are used by all Raft hosts of the process at any time, so they are set before there can be one. That has effect on those of the rest of the program as well,
// but only on how often they allocate memory and in how many pieces a log is read and sent.
func init() {
	freeInMemory = 1
	entriesInMemory = 4
	bytesToApply = 4 << 20
	bytesToSend = 8 << 20 // in a quiet shard the next one goes with the next heartbeat
}

// starts counts the replicas that are being started. The queues of those are small, and not those of a Raft host that the rest of the program may have: with these sizes such
// a host could refuse what it takes now. Only if it starts a replica at the same moment may that get small queues, and the race detector report it: the library reads the sizes
// without a lock. docs/guarantees.md mentions this.
var starts struct {
	mu     sync.Mutex // guards the fields below, and the library's sizes
	count  int
	before [2]uint64
}

// sizeQueues has the replica that is started until done is called get small queues.
func sizeQueues() (done func()) {
	starts.mu.Lock()
	defer starts.mu.Unlock()
	if starts.count == 0 {
		starts.before = [2]uint64{receivedMessages, proposals}
		receivedMessages, proposals = 256, 64
	}
	starts.count++
	return func() {
		starts.mu.Lock()
		defer starts.mu.Unlock()
		if starts.count--; starts.count == 0 {
			receivedMessages, proposals = starts.before[0], starts.before[1]
		}
	}
}

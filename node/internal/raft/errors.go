package raft

import "errors"

// What may become of a request.
var (
	// ErrClosed: the host is closed; nothing was done.
	ErrClosed = errors.New("raft host is closed")
	// ErrNotAppended: the request was refused or dropped before it reached the log; it was not and will not be done.
	ErrNotAppended = errors.New("not appended to the log")
	// ErrOutcomeUnknown: no answer came in time, or the replica stopped meanwhile; the entry may be applied even later.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrDataMissing: the replica ran here before and its Raft log, or the directory beside it, is gone. Starting it anew could lose
	// acknowledged entries, since it would vote again without knowing what it voted for.
	ErrDataMissing = errors.New("raft log of a known replica is missing")
	// ErrWentBack: the replica's Raft log lacks entries that it has acknowledged, so it is an older copy, or the disk has lost what was synced.
	ErrWentBack = errors.New("raft log has gone back")
	// ErrStateBehind: the replica's state lacks entries that its log may have cut off already.
	ErrStateBehind = errors.New("state is older than its snapshot")
	// ErrForeignLog: the Raft log is another node's or another cluster's.
	ErrForeignLog = errors.New("raft log is of another node or cluster")
	// ErrLogLost: the Raft log could not be read, or a file beside it not used; what the host holds stays until the process ends.
	ErrLogLost = errors.New("raft log cannot be used")
	// ErrBusy: another replica of the shard is still being stopped here.
	ErrBusy = errors.New("the shard's former replica is still being stopped")
	// ErrErased: the replica was erased here, and never runs again.
	ErrErased = errors.New("the replica was deleted here")
	// ErrOpenFailed: the Raft library gave up without saying why; its log says more.
	ErrOpenFailed = errors.New("raft host did not start")
)

package raft

import "errors"

// Errors of a Host.
var (
	// ErrClosed reports that the host is closed. Nothing was done.
	ErrClosed = errors.New("raft host is closed")
	// ErrNotAppended reports that a request was rejected or dropped before it reached the log. It
	// was not applied and never will be.
	ErrNotAppended = errors.New("not appended to the log")
	// ErrOutcomeUnknown reports that a request timed out or the replica stopped. The entry may have
	// been applied, or may be applied later.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrDataMissing reports that the replica ran here before but its Raft log, or the directory
	// beside it, is gone. Starting it afresh could lose acknowledged entries, because it would vote
	// again without knowing its earlier votes.
	ErrDataMissing = errors.New("raft log of a known replica is missing")
	// ErrWentBack reports that the replica's Raft log lacks entries that it has acknowledged. The
	// log is an older copy, or the disk has lost synced data.
	ErrWentBack = errors.New("raft log has gone back")
	// ErrStateBehind reports that the replica's state lacks entries that may already have been
	// compacted from its log.
	ErrStateBehind = errors.New("state is older than its snapshot")
	// ErrForeignLog reports that the Raft log belongs to another node or cluster.
	ErrForeignLog = errors.New("raft log is of another node or cluster")
	// ErrLogLost reports that the Raft log or a file beside it could not be used. The host's
	// resources stay allocated until the process ends.
	ErrLogLost = errors.New("raft log cannot be used")
	// ErrBusy reports that another replica of the shard is still being stopped here.
	ErrBusy = errors.New("the shard's former replica is still being stopped")
	// ErrErased reports that the replica was erased here and can never run again.
	ErrErased = errors.New("the replica was deleted here")
	// ErrOpenFailed reports that dragonboat failed without giving a reason. Its log has details.
	ErrOpenFailed = errors.New("raft host did not start")
)

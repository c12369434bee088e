package fsm

import (
	"errors"
	"fmt"
)

// Errors of the state machine. An error of a single command is in [Applied.Err] and means that the
// command changed nothing. An error that Apply returns means that the machine stopped before the
// entry that caused it.
var (
	// ErrStale rejects a batch whose stamp is not the token of the current, unreleased claim. No
	// part of the batch was applied.
	ErrStale = errors.New("stamp is not the current owner's")
	// errInvalid rejects a malformed command. No replica applied any part of it.
	errInvalid = errors.New("command is not well formed")
	// errVersion reports a command, stored state or snapshot written in a version that this machine
	// does not know.
	errVersion = errors.New("version is not supported")
	// errHalted reports that the machine stopped at an entry that it did not understand. Reads
	// still work.
	errHalted = errors.New("state machine is halted")
	// ErrFailed reports that the storage failed during an Apply. Open the machine again.
	ErrFailed = errors.New("state machine has failed")
	// ErrCorrupt reports stored state or a snapshot that cannot have been written by this package.
	ErrCorrupt = errors.New("state is corrupt")
	// errCompacted reports that the requested history has been compacted. A [*CompactedError] says
	// how much history is left.
	errCompacted = errors.New("history is compacted")
	// ErrFuture reports that the machine has not reached the requested revision.
	ErrFuture = errors.New("revision is not reached yet")
	// ErrNotFound reports that a key has no record.
	ErrNotFound = errors.New("key not found")
	// errStopped reports that the stop channel ended a Save or Restore. Nothing changed.
	errStopped = errors.New("stopped by the caller")
	// errClosed reports use after Close.
	errClosed = errors.New("state machine is closed")
)

// A CompactedError is an errCompacted that carries the first revision whose history is kept. The
// state can be read as of the revision before Oldest and all later ones.
type CompactedError struct {
	Oldest Revision
}

func (e *CompactedError) Error() string {
	return fmt.Sprintf("%v: it begins at revision %d", errCompacted, e.Oldest)
}

// Unwrap returns errCompacted.
func (e *CompactedError) Unwrap() error { return errCompacted }

package base

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// The errors of the public API. Package node exports and documents them.
var (
	ErrClosed         = errors.New("node is closed")
	ErrLost           = errors.New("hold is lost")
	ErrHandedOver     = errors.New("ownership is handed over")
	ErrUnknown        = errors.New("outcome is unknown")
	ErrNotHeld        = errors.New("not held")
	ErrFenced         = errors.New("fenced off by a newer token")
	ErrHeld           = errors.New("held by another")
	ErrAlreadyDone    = errors.New("already done")
	ErrCompacted      = errors.New("history is compacted")
	ErrConflict       = errors.New("conflict")
	ErrNotFound       = errors.New("not found")
	ErrBadValue       = errors.New("bad value")
	ErrTooLarge       = errors.New("too large")
	ErrInvalid        = errors.New("invalid")
	ErrNoQuorum       = errors.New("no owner with a majority was reached")
	ErrNoSpace        = errors.New("no space left for records")
	ErrForeignCluster = errors.New("foreign cluster")
	ErrDirLocked      = errors.New("directory is in use")
	ErrRemoved        = errors.New("node was removed from its cluster")
	ErrDirUnusable    = errors.New("directory is damaged or a copy")
	ErrNoAddress      = errors.New("no address to advertise")
)

// Mark returns an error with the text of err that matches both err and class.
func Mark(err, class error) error { return &markedError{err, class} }

type markedError struct {
	error
	class error
}

func (e *markedError) Unwrap() []error { return []error{e.error, e.class} }

// ErrInvalidDir is ErrInvalid for a data directory whose content is damaged or incomplete.
var ErrInvalidDir = Mark(ErrInvalid, ErrDirUnusable)

// ErrMayRebuild marks an ErrDirUnusable that a later start may cure with a rebuild.
var ErrMayRebuild = errors.New("a later start may rebuild the node")

// ErrOtherReplicas is ErrInvalid for a Config.Replicas that contradicts the cluster's bootstrap plan.
var ErrOtherReplicas = fmt.Errorf("%w", ErrInvalid)

// ErrNoSession means that the operation's session has ended and no earlier attempt was applied.
var ErrNoSession = errors.New("session has ended")

// ErrSessionEnded means that the operation's session has ended and an earlier attempt may have been
// applied.
var ErrSessionEnded = fmt.Errorf("%w: the session ended before its outcome was known", ErrUnknown)

// ContextError returns the error for a call whose context ended: ErrUnknown if an attempt may have
// been proposed, and NotDone otherwise.
func ContextError(ctx context.Context, what string, maybe bool) error {
	kind := NotDone(ctx)
	if maybe {
		kind = ErrUnknown
	}
	return fmt.Errorf("%s: %w: %w", what, kind, syncx.Cause(ctx))
}

// NotDone returns ErrNoQuorum for a call that did nothing before ctx ended. A cancellation says nothing
// about the cluster, so the text then blames no quorum.
func NotDone(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return Mark(errors.New("interrupted"), ErrNoQuorum)
	}
	return ErrNoQuorum
}

// IsShardReply reports whether err matches target because the shard replied so. An error can also
// match because it wraps the cause of a context that ended with another call's error.
func IsShardReply(err, target error) bool {
	return errors.Is(err, target) && !errors.Is(err, ErrNoQuorum) && !errors.Is(err, ErrUnknown)
}

// IsOutage reports whether a call failed for lack of a quorum on a node that still runs.
func IsOutage(err error) bool {
	return (errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrUnknown)) && !errors.Is(err, ErrClosed)
}

// CheckResult converts the failure statuses that are common to all writes into errors.
func CheckResult(what string, res *fsmpb.Result, err error) (*fsmpb.Result, error) {
	if err != nil {
		return nil, err
	}
	switch res.GetStatus() {
	case fsmpb.Result_FENCED:
		return nil, fmt.Errorf("%s: %w", what, ErrFenced)
	case fsmpb.Result_INVALID:
		return nil, fmt.Errorf("%s: %w: %s", what, ErrInvalid, explain(res.GetReason()))
	case fsmpb.Result_CONFLICT:
		return nil, fmt.Errorf("%s: %w: it is at revision %d", what, ErrConflict, res.GetRecord().GetMod())
	}
	return res, nil
}

// explain adds a likely cause to a reason. The state machine's own texts are part of the replicated
// results, so they change only with the format.
func explain(reason string) string {
	if strings.HasSuffix(reason, "not a number") {
		return reason + ": a counter is a 64-bit decimal integer without spaces or a final newline, such as echo adds"
	}
	return reason
}

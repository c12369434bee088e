package membership

import "errors"

// The errors of this package.
var (
	// errInvalid reports an invalid configuration or record change. The text names the field and
	// the value.
	errInvalid = errors.New("membership: invalid")
	// errTooLarge says that a node's own record does not fit into maxRecord bytes.
	errTooLarge = errors.New("membership: record too large")
	// ErrClosed says that the Membership was closed or has left.
	ErrClosed = errors.New("membership: closed")

	errMalformed = errors.New("malformed record")
	errVersion   = errors.New("record of a newer version")
	errStale     = errors.New("record of an earlier incarnation")
	errDuplicate = errors.New("record of another process with that id")
	errFull      = errors.New("too many members")
)

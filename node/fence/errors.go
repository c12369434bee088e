package fence

import (
	"errors"
	"fmt"
	"math"
)

// MaxToken is the largest valid token. Every token fits a signed 64-bit column.
const MaxToken = math.MaxInt64

// MaxResource is the maximum length of a resource name, in bytes. A Guard accepts any bytes. A
// database needs UTF-8 without zero bytes.
const MaxResource = 1024

// Each of these errors means that the write was rejected and fn did not run.
var (
	// ErrStale means that the resource has seen a larger token. Errors that match it are of type
	// *StaleError. The grant has ended, so acquire it again. (This does not apply to semaphore
	// permits and read locks, whose tokens cannot fence.)
	//
	// If new grants are rejected too, the remembered token came from another shard or cluster, for
	// example because all nodes were given empty directories. Stop all writers, then forget the
	// token: call Guard.Forget, or delete the resource's row in SQL.
	ErrStale = errors.New("stale fencing token")
	// ErrInvalid means that a token is 0 or above MaxToken, that a resource name is empty or too
	// long, or that a setting is wrong.
	ErrInvalid = errors.New("invalid")
	// ErrMissing means that the request carries no token.
	ErrMissing = errors.New("no fencing token")
	// ErrFull means that the resource is new and the Guard has reached its Limit.
	ErrFull = errors.New("guard is full")
)

// ErrTxEnded means that the transaction of SQL.Do was no longer usable when fn returned nil. The
// transaction was rolled back, because fn ignored a database error or ctx ended, unless fn itself
// ran a statement that commits.
var ErrTxEnded = errors.New("the transaction ended before its commit")

// A StaleError reports a rejected write: Token is smaller than Seen, the highest token that the
// resource has seen. It matches ErrStale with errors.Is; use errors.As to read the fields. The
// write was not done, and retrying with the same token cannot succeed.
type StaleError struct {
	Resource    string
	Token, Seen uint64
}

func (e *StaleError) Error() string {
	return fmt.Sprintf("write to %q rejected (token %d < %d): %v", e.Resource, e.Token, e.Seen, ErrStale)
}

// Is makes the error match ErrStale.
func (e *StaleError) Is(target error) bool { return target == ErrStale }

// Compare checks a token for a resource that stores its own highest token, seen (0 if it has none).
// It returns nil if token is at least seen, a *StaleError if token is smaller, and ErrInvalid if
// the token or the name is invalid. The caller must make the comparison and the write atomic.
func Compare(resource string, token, seen uint64) error {
	if err := validate(resource, token); err != nil {
		return err
	}
	if token < seen {
		return &StaleError{Resource: resource, Token: token, Seen: seen}
	}
	return nil
}

func validate(resource string, token uint64) error {
	switch {
	case resource == "":
		return fmt.Errorf("check token %d: %w: the resource has no name", token, ErrInvalid)
	case len(resource) > MaxResource:
		return fmt.Errorf("check token %d: %w: the resource's name has %d bytes, at most %d are allowed", token, ErrInvalid, len(resource), MaxResource)
	case token == 0:
		return fmt.Errorf("check token of %q: %w: 0 is the token of a hold that never was", resource, ErrInvalid)
	case token > MaxToken:
		return fmt.Errorf("check token of %q: %w: %d is larger than any token", resource, ErrInvalid, token)
	}
	return nil
}

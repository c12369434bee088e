package call

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base"
)

// ErrTransient is matched by the failures that a retry may not have, if no public error says so.
var ErrTransient = errors.New("the failure may be transient")

// Transient returns an error with the text of err that also matches ErrTransient.
func Transient(err error) error { return transientError{err} }

type transientError struct{ error }

func (e transientError) Unwrap() []error { return []error{e.error, ErrTransient} }

// IsTransient reports whether a handler's error describes the cluster or a timeout, and so is no
// answer to the request.
func IsTransient(err error) bool {
	return slices.ContainsFunc([]error{
		ErrTransient, base.ErrUnknown, base.ErrNoQuorum, base.ErrOverloaded, base.ErrNoSpace,
		base.ErrClosed, base.ErrLost, base.ErrFenced, base.ErrHandedOver, context.DeadlineExceeded, context.Canceled,
	}, func(cause error) bool { return errors.Is(err, cause) })
}

// Declared lists the errors of a handler that a caller can match. They travel as their texts.
type Declared []error

// Check verifies that a caller can tell the errors apart. A text of more than maxText bytes gives
// tooLong.
func (d Declared) Check(field string, maxText int, tooLong error) (all error) {
	seen := map[string]bool{}
	for i, err := range d {
		switch {
		case err == nil:
			all = errors.Join(all, fmt.Errorf("%w: %s[%d] is nil", base.ErrInvalid, field, i))
		case len(err.Error()) > maxText:
			all = errors.Join(all, fmt.Errorf("%w: the text of %s[%d] has %d bytes, at most %d are allowed", tooLong, field, i, len(err.Error()), maxText))
		case seen[err.Error()]:
			all = errors.Join(all, fmt.Errorf("%w: %s has the text %q twice", base.ErrInvalid, field, err.Error()))
		default:
			seen[err.Error()] = true
		}
	}
	return all
}

// Encode returns the texts of the declared errors that err matches.
func (d Declared) Encode(err error) (texts [][]byte) {
	for _, declared := range d {
		if errors.Is(err, declared) {
			texts = append(texts, []byte(declared.Error()))
		}
	}
	return texts
}

// Decode is the inverse of Encode.
func (d Declared) Decode(texts [][]byte) (matches []error) {
	for _, declared := range d {
		if declared != nil && slices.ContainsFunc(texts, func(text []byte) bool { return string(text) == declared.Error() }) {
			matches = append(matches, declared)
		}
	}
	return matches
}

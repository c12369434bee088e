package call

import (
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/internal/wire"
)

var (
	// ErrNoHandler is the cause of a call that was not done because the key's owner did not handle
	// the method.
	ErrNoHandler = call.ErrNoHandler
	// ErrDraining means that a call from a handler was not done, because waiting for the key's next
	// owner could have stalled a handover. The error also matches node.ErrNoQuorum.
	ErrDraining = call.ErrDraining
	// ErrPanic is matched by the [Error] of a handler that panicked.
	ErrPanic = errors.New("the handler panicked")
)

// An Error means that the handler has run, and gave no result. It matches the errors in
// [Method.Errors] that the handler's error matched. It matches [ErrPanic] after a panic, and
// node.ErrBadValue if the handler's result was too large or could not be encoded or decoded.
type Error struct {
	// Message is the text of the handler's error, cut to 4 KiB.
	Message string

	matches []error
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the errors that e matches.
func (e *Error) Unwrap() []error { return append([]error{call.ErrRan}, e.matches...) }

// encodeError puts a handler's error into the reply.
func encodeError(err error, declared call.Declared, reply *wire.CallReply) {
	reply.Status, reply.Body = wire.CallReply_FAILED, []byte(err.Error())
	reply.Declared, reply.Transient = declared.Encode(err), call.IsTransient(err)
	if errors.Is(err, node.ErrUnknown) {
		reply.Status = wire.CallReply_UNKNOWN
	}
}

// decodeError returns the error of a handler that has run.
func decodeError(reply *wire.CallReply, declared call.Declared) *Error {
	switch reply.GetStatus() {
	case wire.CallReply_PANICKED:
		return &Error{fmt.Sprintf("%v: %s", ErrPanic, reply.GetBody()), []error{ErrPanic}}
	case wire.CallReply_BAD_RESULT:
		return badResult(string(reply.GetBody()))
	}
	e := &Error{string(reply.GetBody()), declared.Decode(reply.GetDeclared())}
	if reply.GetTransient() {
		e.matches = append(e.matches, call.ErrTransient)
	}
	return e
}

func badResult(why string) *Error {
	return &Error{"the handler succeeded, but its result " + why, []error{node.ErrBadValue}}
}

package entity

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

var (
	// ErrMismatch means that [Options.Pool] differs from the placement that is stored for the kind.
	ErrMismatch = errors.New("the kind has a different placement")
	// ErrCycle means that a handler called an entity that is waiting for that handler. The call was
	// not done.
	ErrCycle = errors.New("the calls form a cycle")

	errNilNode      = fmt.Errorf("%w: the node is nil", node.ErrInvalid)
	errMoving       = errors.New("the key is moving to another holder")
	errStale        = errors.New("the entity's record has changed since it was loaded")
	errBehindOthers = errors.New("other messages have to be delivered first")
	errNeedsRoom    = errors.New("a full backlog has refused a message of the handler")
)

// maxErrorText is the length to which the text of an error is cut.
const maxErrorText = 4 << 10

// codedErrors lists the library's errors that a reply can carry. Their positions are stored.
func codedErrors() []error {
	return []error{
		ErrCycle, call.ErrPanic, node.ErrTooLarge, node.ErrBadValue, node.ErrUnknown,
		node.ErrInvalid, node.ErrNoSpace, node.ErrOverloaded, call.ErrNoHandler, node.ErrNoQuorum,
		errPaused, errBehindOthers, errNeedsRoom,
	}
}

// errorReply encodes an error, and which of the coded errors in keep it matches.
func errorReply(status pb.Reply_Status, err error, keep ...error) *pb.Reply {
	text := err.Error()
	reply := &pb.Reply{Status: status, Body: []byte(text[:min(len(text), maxErrorText)])}
	for code, coded := range codedErrors() {
		if slices.Contains(keep, coded) && errors.Is(err, coded) {
			reply.Codes = append(reply.Codes, uint32(code))
		}
	}
	return reply
}

// notDone answers an attempt that had no effect. The caller retries unless the cause will last.
func notDone(err error) *pb.Reply {
	if reply := errorReply(pb.Reply_REFUSED, err, ErrCycle, node.ErrBadValue, node.ErrInvalid, node.ErrNoSpace, node.ErrOverloaded); len(reply.Codes) > 0 {
		return reply
	}
	return errorReply(pb.Reply_RETRY, err, call.ErrNoHandler, errPaused, errBehindOthers)
}

// failure encodes the error of a handler. A transient error is no answer, and must not be recorded.
func failure(err error, declared delivery.Declared) *pb.Reply {
	reply := errorReply(pb.Reply_FAILED, err, ErrCycle, call.ErrPanic, node.ErrTooLarge, node.ErrBadValue)
	reply.Matches = declared.Encode(err)
	if delivery.IsTransient(err) {
		cluster := errorReply(pb.Reply_REFUSED, err, node.ErrUnknown, node.ErrNoQuorum, node.ErrOverloaded, node.ErrNoSpace).Codes
		reply.Status, reply.Codes = pb.Reply_REFUSED, append(reply.Codes, cluster...)
		reply.Ran = cluster == nil || reply.Matches != nil
	}
	return reply
}

// A remoteError is an error that was decoded from a reply.
type remoteError struct {
	text    string
	matches []error
}

func (e *remoteError) Error() string   { return e.text }
func (e *remoteError) Unwrap() []error { return e.matches }

func errorOf(reply *pb.Reply, declared delivery.Declared) error {
	e := &remoteError{text: string(reply.Body)}
	if reply.Status == pb.Reply_FAILED || reply.Ran {
		e.matches = []error{&call.Error{Message: e.text}}
	}
	for code, coded := range codedErrors() {
		if slices.Contains(reply.Codes, uint32(code)) {
			e.matches = append(e.matches, coded)
		}
	}
	e.matches = append(e.matches, declared.Decode(reply.Matches)...)
	return e
}

// isAbsent reports whether a read found no record. An error can also match ErrNotFound because it
// wraps the cause of a context.
func isAbsent(err error) bool {
	return base.IsShardReply(err, node.ErrNotFound)
}

// storedError returns the text that is stored for the failure of an alarm or a message.
func storedError(err error) []byte {
	text := err.Error()
	return []byte(text[:min(len(text), 512)])
}

package rpc

import (
	"errors"
	"fmt"
)

// Errors of Call. Each comes wrapped together with its reason, so that errors.Is finds both.
var (
	// ErrNotSent reports that the request was never sent, so the handler has not run and will not.
	ErrNotSent = errors.New("rpc: not sent")
	// ErrInterrupted reports that the outcome is unknown: the handler may have run, may be running
	// or may yet run.
	ErrInterrupted = errors.New("rpc: interrupted")
)

// Reasons why a connection was broken.
var (
	errDead     = errors.New("rpc: nothing heard from the peer for too long")
	errIdle     = errors.New("rpc: the connection was idle")
	errRetired  = errors.New("rpc: the connection ended before it took the request")
	errProtocol = errors.New("rpc: protocol violation")
)

// A RemoteError is a handler's error as the caller receives it. A handler chooses the code and text
// by returning a RemoteError or an error that wraps one. Any other error is sent as its text with
// code 0.
type RemoteError struct {
	Code uint16
	Text string
}

// Error returns the text and the code.
func (e *RemoteError) Error() string {
	return fmt.Sprintf("rpc: remote error %d: %s", e.Code, e.Text)
}

// toRemoteError converts a handler's error to the form in which it is sent.
func toRemoteError(err error) *RemoteError {
	if e, ok := errors.AsType[*RemoteError](err); ok {
		return e
	}
	return &RemoteError{Text: err.Error()}
}

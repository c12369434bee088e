package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/oarlock/oarlock/node"
)

// Errors of the API, besides those of package node.
var (
	// ErrUnauthenticated means that the request had no valid credentials. Nothing was done.
	ErrUnauthenticated = errors.New("not authenticated")
	// ErrForbidden means that the sender lacks a permission, or that a browser sent a change from
	// another origin. Nothing was done.
	ErrForbidden = errors.New("forbidden")

	errNoRoute   = errors.New("no such route")
	errMethod    = errors.New("method not allowed")
	errNoCluster = fmt.Errorf("%w: this node does not belong to a cluster yet", node.ErrNoQuorum)
)

// An Error is the API's answer to a request that failed. With [errors.Is] it matches the error of
// package node or of this package that its Code stands for.
type Error struct {
	Status  int    `json:"-"` // HTTP status
	Code    string `json:"code"`
	Message string `json:"message"` // for people; may change
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the error that the code stands for, or nil if the code is unknown.
func (e *Error) Unwrap() error {
	for _, k := range errorKinds() {
		if k.code == e.Code {
			return k.err
		}
	}
	return nil
}

// errorBody is the JSON form of a failure.
type errorBody struct {
	Error *Error `json:"error"`
}

type errorKind struct {
	err    error
	code   string
	status int
}

// errorKinds maps errors to codes. The first match counts, so an unknown outcome hides its cause.
// Its status is 500 because proxies repeat requests that fail with 503 or 504.
func errorKinds() []errorKind {
	return []errorKind{
		{node.ErrUnknown, "unknown_outcome", http.StatusInternalServerError},
		{ErrUnauthenticated, "unauthenticated", http.StatusUnauthorized},
		{ErrForbidden, "forbidden", http.StatusForbidden},
		{errNoRoute, "no_route", http.StatusNotFound},
		{errMethod, "method_not_allowed", http.StatusMethodNotAllowed},
		{node.ErrInvalid, "invalid", http.StatusBadRequest},
		{node.ErrTooLarge, "too_large", http.StatusRequestEntityTooLarge},
		{node.ErrNotFound, "not_found", http.StatusNotFound},
		{node.ErrConflict, "conflict", http.StatusConflict},
		{node.ErrNotHeld, "not_held", http.StatusConflict},
		{node.ErrHeld, "held", http.StatusConflict},
		{node.ErrAlreadyDone, "already_done", http.StatusConflict},
		{node.ErrCompacted, "compacted", http.StatusGone},
		{node.ErrBadValue, "bad_value", http.StatusUnprocessableEntity},
		{node.ErrNoSpace, "no_space", http.StatusInsufficientStorage},
		{errors.ErrUnsupported, "unsupported", http.StatusNotImplemented},
		{node.ErrClosed, "closed", http.StatusServiceUnavailable},
		{node.ErrOverloaded, "overloaded", http.StatusServiceUnavailable},
		{node.ErrNoQuorum, "no_quorum", http.StatusServiceUnavailable},
		{context.DeadlineExceeded, "timeout", http.StatusServiceUnavailable},
		{context.Canceled, "canceled", http.StatusServiceUnavailable},
	}
}

// errorOf returns the answer that describes err.
func errorOf(err error) *Error {
	e := &Error{Status: http.StatusInternalServerError, Code: "internal", Message: strings.ReplaceAll(err.Error(), "\n", "; ")}
	for _, k := range errorKinds() {
		if errors.Is(err, k.err) {
			e.Status, e.Code = k.status, k.code
			break
		}
	}
	return e
}

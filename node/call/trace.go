package call

import (
	"bytes"
	"context"
	"errors"
	"net/http"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/call"
)

// headerPrefix separates the observers' header from the propagator's names in a request's metadata.
const headerPrefix = "oarlock/header/"

// errNoReturn is what the observers see of a handler that panics or ends its goroutine.
var errNoReturn = errors.New("the handler did not return")

// traceCall reports a call to the observers that trace, and adds their header to q.
func traceCall(ctx context.Context, t *call.Target, q *call.Request) base.Span {
	if !t.Observers().Tracing() {
		return nil
	}
	header := http.Header{}
	end := t.Observers().Send(ctx, t.Describe(q.Method, q.Key), header)
	q.Metadata = appendHeader(q.Metadata, header)
	return func(err error) { end(base.Delivery{Err: err}) }
}

// traceHandler reports the run of a handler to the observers that trace, and returns its context.
func traceHandler(ctx context.Context, t *call.Target, q call.Request) (context.Context, base.Span) {
	if !t.Observers().Tracing() {
		return ctx, nil
	}
	header := http.Header{}
	for rest := q.Metadata; len(rest) >= 2; rest = rest[2:] {
		if name, ok := bytes.CutPrefix(rest[0], []byte(headerPrefix)); ok {
			header.Add(string(name), string(rest[1]))
		}
	}
	return t.Observers().Receive(ctx, t.Describe(q.Method, q.Key), header)
}

// appendHeader leaves out a header that is too large, because tracing must not fail a call.
func appendHeader(metadata [][]byte, header http.Header) [][]byte {
	extended, size := metadata, 0
	for name, values := range header {
		for _, value := range values {
			extended = append(extended, []byte(headerPrefix+name), []byte(value))
			size += len(headerPrefix) + len(name) + len(value)
		}
	}
	if size > call.MaxMetadata {
		return metadata
	}
	return extended
}

package inflight

import (
	"context"
	"io"
	"iter"
	"net/http"
	"reflect"
	"strings"
	"time"
)

// maxWrappers ends the search through writers that refer to each other.
const maxWrappers = 100

// Writers yields w and the writers that it wraps. Unlike http.ResponseController, it also looks into
// a wrapper that only embeds a ResponseWriter.
func Writers(w http.ResponseWriter) iter.Seq[http.ResponseWriter] {
	return func(yield func(http.ResponseWriter) bool) {
		next := w
		for range maxWrappers {
			if next == nil || !yield(next) {
				return
			}
			next = unwrap(next)
		}
	}
}

func unwrap(w http.ResponseWriter) http.ResponseWriter {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return wrapper.Unwrap()
	}
	v := reflect.Indirect(reflect.ValueOf(w))
	if v.Kind() != reflect.Struct {
		return nil
	}
	for field, value := range v.Fields() {
		if field.Name == "ResponseWriter" {
			inner, _ := reflect.TypeAssert[http.ResponseWriter](value)
			return inner
		}
	}
	return nil
}

// Break makes sure that the client sees the response as incomplete, even if middleware recovers from
// http.ErrAbortHandler. It reports whether it has found the client's connection.
func Break(ctx context.Context, w http.ResponseWriter) (found bool) {
	if q := outermost(ctx); q != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.phase > interrupted { // A writer must not be used after its handler has returned.
			return false
		}
		q.phase = interrupted
		w = q.writer.ResponseWriter
	}
	return http.NewResponseController(innermost(w)).SetWriteDeadline(time.Now().Add(-time.Second)) == nil
}

// CloseGently makes an HTTP/1 server wait briefly before it closes a connection whose request body is
// unread. An immediate close would cause a reset, which can destroy the response.
func CloseGently(ctx context.Context, w http.ResponseWriter) {
	if q := outermost(ctx); q != nil && !q.relayed {
		q.bodyUnread.Store(true) // Finish runs in the server's goroutine, and the caller may not.
	} else {
		delayClose(w)
	}
}

// delayClose exceeds a MaxBytesReader, which is the only way to ask net/http for the delay.
func delayClose(w http.ResponseWriter) {
	if w.Header().Get("Connection") == "close" {
		_, _ = http.MaxBytesReader(innermost(w), io.NopCloser(strings.NewReader("x")), 0).Read(make([]byte, 1))
	}
}

func innermost(w http.ResponseWriter) (last http.ResponseWriter) {
	for inner := range Writers(w) {
		last = inner
	}
	return last
}

func outermost(ctx context.Context) *Request {
	q := from(ctx)
	for q != nil && q.parent != nil {
		q = q.parent
	}
	return q
}

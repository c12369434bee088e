package inflight

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	// answerTime is how long the handler of an aborted request may still use the connection.
	answerTime = time.Second
	// closeTime is how long the last bytes, such as a WebSocket's close frame, may then take.
	closeTime = 100 * time.Millisecond
	// Grace is the time from an abort to the end of the connection.
	Grace = answerTime + closeTime
)

// ErrStopping is the cause with which a stream is aborted when its server stops.
var ErrStopping = errors.New("the server is shutting down")

// A Request is an HTTP request in progress. It is safe for concurrent use.
type Request struct {
	// Writer and HTTP are the arguments for the handler.
	Writer http.ResponseWriter
	HTTP   *http.Request

	tracker *Tracker
	parent  *Request // may be nil
	ctx     requestContext
	cancel  context.CancelCauseFunc
	writer  writer
	relayed bool

	bodyUnread atomic.Bool // see CloseGently
	hasRelay   atomic.Bool // this request is the outermost, and encloses a relayed request

	mu       sync.Mutex // guards the fields below
	phase    phase
	conn     *conn // the hijacked connection while it is open
	response responseKind
	aborted  bool              // the end of the connection is scheduled
	watched  []context.Context // the arguments of AbortWith
	onAbort  []func()
	cleanups []func() bool // run when the request ends
}

type phase int

const (
	handling    phase = iota // the handler runs
	interrupted              // the handler runs, and can no longer wait for its client
	detached                 // the handler has returned, and the hijacked connection is open
	ended
)

type responseKind int

const (
	notBegun responseKind = iota
	// openEnded looks complete to the client whenever the handler returns.
	openEnded
	// selfEnding may be left to its handler. It has a length or trailers, is an event stream, or began
	// after the abort.
	selfEnding
)

type requestKey struct{}

// requestContext saves the allocation of context.WithValue.
type requestContext struct {
	context.Context
	request *Request
}

func (c *requestContext) Value(key any) any {
	switch key.(type) {
	case requestKey, base.RecheckKey:
		return c.request
	}
	return c.Context.Value(key)
}

func from(ctx context.Context) *Request {
	q, _ := ctx.Value(requestKey{}).(*Request)
	return q
}

// AbortWith aborts the request of ctx when lifetime ends, unless the request has ended by then. It does
// nothing if ctx belongs to no Request.
func AbortWith(ctx, lifetime context.Context) {
	if q := from(ctx); q != nil {
		q.AbortWith(lifetime, nil)
	}
}

// AfterEnd calls f once the request of ctx has ended. If ctx belongs to no Request, it returns false and
// never calls f.
func AfterEnd(ctx context.Context, f func()) bool {
	q := from(ctx)
	if q == nil {
		return false
	}
	q.atEnd(func() bool {
		f()
		return true
	})
	return true
}

// RemoveUploads removes the temporary files of a multipart form. A server does that only for its own
// http.Request, so whoever passes a copy to a handler must call RemoveUploads afterwards.
func RemoveUploads(r *http.Request) {
	if r.MultipartForm != nil {
		_ = r.MultipartForm.RemoveAll() // The handler may have moved the files.
	}
}

// Context returns the request's context, even if a handler has overwritten HTTP.
func (q *Request) Context() context.Context { return &q.ctx }

// AbortWith aborts the request when lifetime ends. A nil cause stands for the cause of lifetime.
func (q *Request) AbortWith(lifetime context.Context, cause error) {
	if lifetime.Done() == nil {
		return
	}
	q.mu.Lock()
	q.watched = append(q.watched, lifetime)
	q.mu.Unlock()
	q.atEnd(context.AfterFunc(lifetime, func() { // Runs at most once.
		if cause == nil {
			cause = context.Cause(lifetime)
		}
		q.Abort(cause)
	}))
}

// Recheck implements base.Rechecker for the lifetimes of AbortWith.
func (q *Request) Recheck() {
	base.Recheck(q.ctx.Context)
	q.mu.Lock()
	watched := q.watched
	q.mu.Unlock()
	for _, lifetime := range watched {
		// A context that has outlived its request must not abort the connection's next request.
		if q.ctx.Err() == nil && errors.Is(base.RecheckedCause(lifetime), base.ErrLost) {
			q.Abort(base.ErrLost)
		}
	}
}

// Abort cancels the request's context, and ends its connection after Grace. It does not block.
func (q *Request) Abort(cause error) {
	q.mu.Lock()
	first := !q.aborted
	q.aborted = true
	listeners := q.onAbort
	q.onAbort = nil
	q.mu.Unlock()
	q.cancel(cause)
	for _, f := range listeners {
		f()
	}
	if first {
		q.after(answerTime, q.closeWebSocket)
		q.after(Grace, q.interrupt)
	}
}

// OnAbort calls f for each abort of this request or an enclosing one, past or future. The context does
// not show an abort if it has ended earlier. f must not block.
func (q *Request) OnAbort(f func()) {
	q.mu.Lock()
	aborted := q.aborted
	if !aborted {
		q.onAbort = append(q.onAbort, f)
	}
	q.mu.Unlock()
	if aborted {
		f()
	} else if q.parent != nil {
		q.parent.OnAbort(f)
	}
}

// Finish must be called when the handler has returned or panicked.
func (q *Request) Finish() {
	if kind := q.beginResponse(selfEnding); kind == openEnded && !q.Hijacked() && q.Aborted() {
		q.interrupt() // The handler may have stopped halfway, so the client must not see a clean end.
	}
	q.cancel(nil)
	RemoveUploads(q.HTTP)
	if c := q.hijacked(); c != nil {
		c.closeWhenDropped(firstDropCheck)
	} else if q.bodyUnread.Load() {
		delayClose(q.writer.ResponseWriter)
	}
	q.mu.Lock()
	q.phase = detached
	q.mu.Unlock()
	q.endIfUnused()
}

// endIfUnused ends the request if the handler has returned and no connection is left.
func (q *Request) endIfUnused() {
	var cleanups []func() bool
	q.mu.Lock()
	if q.phase == detached && q.conn == nil {
		q.phase = ended
		cleanups, q.cleanups = q.cleanups, nil
	}
	q.mu.Unlock()
	for _, cleanUp := range cleanups {
		cleanUp()
	}
}

func (q *Request) atEnd(cleanUp func() bool) {
	q.mu.Lock()
	late := q.phase == ended
	if !late {
		q.cleanups = append(q.cleanups, cleanUp)
	}
	q.mu.Unlock()
	if late {
		cleanUp()
	}
}

// after calls f after d, unless the request ends first.
func (q *Request) after(d time.Duration, f func()) { q.atEnd(time.AfterFunc(d, f).Stop) }

// Aborted reports whether this request or an enclosing one was aborted, or is about to be.
func (q *Request) Aborted() bool {
	if q.parent != nil && q.parent.Aborted() {
		return true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.aborted || slices.ContainsFunc(q.watched, func(c context.Context) bool { return c.Err() != nil })
}

// IsInnermost reports whether ctx belongs to this request, and not to a request within it.
func (q *Request) IsInnermost(ctx context.Context) bool { return from(ctx) == q }

// Responded reports whether the final header was written.
func (q *Request) Responded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.response != notBegun
}

// Hijacked reports whether the request has an open hijacked connection.
func (q *Request) Hijacked() bool { return q.hijacked() != nil }

func (q *Request) hijacked() *conn {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.conn
}

func (q *Request) closeWebSocket() {
	if c := q.hijacked(); c != nil {
		c.goAway()
	}
}

// interrupt makes all reads and writes of the request fail, including those that are blocked. A handler
// that has not begun its response is slow for another reason, so its writes get answerTime once they begin.
func (q *Request) interrupt() {
	err := q.expireDeadlines()
	if c := q.hijacked(); c != nil {
		_ = c.closeNow()
	} else if errors.Is(err, http.ErrNotSupported) && q.parent != nil {
		q.parent.interrupt() // Middleware between the two hides the server's writer.
	}
}

// expireDeadlines holds the mutex, because a writer must not be used after its handler has returned.
func (q *Request) expireDeadlines() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.phase > interrupted || q.conn != nil {
		return nil
	}
	q.phase = interrupted
	control, past := http.NewResponseController(q.writer.ResponseWriter), time.Now().Add(-time.Second)
	if q.response == notBegun {
		return control.SetReadDeadline(past)
	}
	return errors.Join(control.SetWriteDeadline(past), control.SetReadDeadline(past))
}

// beginResponse must be called before the final header is written. Only the first kind counts.
func (q *Request) beginResponse(kind responseKind) (actual responseKind) {
	q.mu.Lock()
	late := q.phase == interrupted && q.response == notBegun
	actual = cmp.Or(q.response, kind)
	q.response = actual
	q.mu.Unlock()
	if !late {
		return actual
	}
	if q.HTTP.ProtoMajor == 1 { // The read deadline has canceled the context of the whole connection.
		q.writer.Header().Set("Connection", "close")
	}
	q.after(answerTime, q.interrupt)
	return actual
}

package inflight

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// stopDelay lets a program end its streams in its own way, with http.Server.RegisterOnShutdown.
const stopDelay = 250 * time.Millisecond

// A Tracker begins the requests of a node, and tells them when their server stops. It is safe for
// concurrent use.
type Tracker struct {
	drainTimeout time.Duration
	stopping     context.Context
	stop         context.CancelFunc
	servers      sync.Map // from each *http.Server to a context that ends when it stops
	conns        sync.Map // from each *conn that a stop ends to the context of its server
	closed       syncx.Notifier
}

// NewTracker returns a tracker. After a stop, relayed connections of unknown protocols get drainTimeout.
func NewTracker(drainTimeout time.Duration) *Tracker {
	t := &Tracker{drainTimeout: drainTimeout}
	t.stopping, t.stop = context.WithCancel(context.Background())
	return t
}

// Begin begins a request whose context derives from ctx. The caller must call Finish.
func (t *Tracker) Begin(ctx context.Context, w http.ResponseWriter, r *http.Request) *Request {
	q := &Request{tracker: t, parent: from(ctx)}
	if q.parent == nil {
		t.stopOf(ctx) // The server may begin to stop before the response turns out to be a stream.
	}
	q.ctx.request = q
	q.ctx.Context, q.cancel = context.WithCancelCause(ctx)
	q.HTTP = r.WithContext(&q.ctx)
	q.writer.ResponseWriter, q.writer.request = w, q
	q.Writer = &q.writer
	if CanHijack(w) {
		q.Writer = hijacker{&q.writer}
	}
	return q
}

// BeginRelay is Begin for a request that another node answers.
func (t *Tracker) BeginRelay(w http.ResponseWriter, r *http.Request) *Request {
	q := t.Begin(r.Context(), w, r)
	q.relayed = true
	if outer := outermost(r.Context()); outer != nil {
		outer.hasRelay.Store(true)
	}
	return q
}

// Stop acts as if all servers had begun to shut down.
func (t *Tracker) Stop() { t.stop() }

// Wait waits until ctx ends, or the connections that a stop is ending are closed.
// http.Server.Shutdown does not wait for them, because they are hijacked.
func (t *Tracker) Wait(ctx context.Context) {
	for {
		closed := t.closed.Next()
		if !t.anyClosing() {
			return
		}
		select {
		case <-closed:
		case <-ctx.Done():
			return
		}
	}
}

func (t *Tracker) anyClosing() bool {
	for _, stopping := range t.conns.Range {
		if stopping.(context.Context).Err() != nil {
			return true
		}
	}
	return false
}

// stopOf returns a context that ends when the server of a request stops.
func (t *Tracker) stopOf(request context.Context) context.Context {
	server, ok := request.Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return t.stopping
	}
	known, ok := t.servers.Load(server)
	if !ok {
		stopping, stop := context.WithCancel(t.stopping)
		server.RegisterOnShutdown(stop)
		known, _ = t.servers.LoadOrStore(server, stopping)
	}
	return known.(context.Context)
}

// afterStop calls f at d after the server has begun to stop, unless the request ends first.
func (q *Request) afterStop(d time.Duration, f func()) {
	q.atEnd(context.AfterFunc(q.tracker.stopOf(&q.ctx), func() { q.after(d, f) })) // Runs at most once.
}

// trackEvents ends an event stream at a stop.
func (q *Request) trackEvents() {
	q.afterStop(stopDelay, func() {
		q.Abort(ErrStopping)
		// A handler that ignores its context returns at the first failed write.
		q.after(answerTime/2, func() { q.writer.refusing.Store(true) })
	})
}

// trackConn ends a hijacked connection at a stop. A local handler's own protocol is left to the handler.
func (q *Request) trackConn(c *conn) {
	end := func() {
		q.Abort(ErrStopping)
		q.interrupt()
	}
	switch {
	case c.frames != nil:
		q.afterStop(stopDelay, func() {
			q.after(answerTime, end)
			c.goAway()
		})
	case q.relayed:
		q.afterStop(q.tracker.drainTimeout, end)
	default:
		return
	}
	q.tracker.conns.Store(c, q.tracker.stopOf(&q.ctx))
}

// forgetConn records that the hijacked connection is closed.
func (q *Request) forgetConn(c *conn) {
	q.tracker.conns.Delete(c)
	q.tracker.closed.Notify()
	q.mu.Lock()
	q.conn = nil
	q.mu.Unlock()
	q.endIfUnused()
}

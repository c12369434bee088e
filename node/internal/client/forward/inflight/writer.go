package inflight

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// A writer notices when a response is an event stream. It has the optional methods of the server's
// writers, because handlers and frameworks assert them.
type writer struct {
	http.ResponseWriter
	request  *Request
	status   int         // 0 until the final header is written
	refusing atomic.Bool // writes fail, but the response can still end cleanly
}

// IsFinal reports whether a status is the last one of its response.
func IsFinal(status int) bool {
	return status >= http.StatusOK || status == http.StatusSwitchingProtocols
}

// CanHijack reports whether http.ResponseController would find a Hijack method.
func CanHijack(w http.ResponseWriter) bool {
	for {
		switch x := w.(type) {
		case http.Hijacker:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = x.Unwrap()
		default:
			return false
		}
	}
}

func (w *writer) WriteHeader(status int) {
	if w.status != 0 && w.request.hasRelay.Load() {
		return // Middleware repeats what it has done on the holder, and the server would log a warning.
	}
	w.begin(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *writer) Write(p []byte) (int, error) {
	if w.refusing.Load() {
		return 0, ErrStopping
	}
	w.begin(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

func (w *writer) WriteString(s string) (int, error) {
	if w.refusing.Load() {
		return 0, ErrStopping
	}
	w.begin(http.StatusOK)
	return io.WriteString(w.ResponseWriter, s)
}

// ReadFrom lets the server use sendfile.
func (w *writer) ReadFrom(r io.Reader) (int64, error) {
	w.begin(http.StatusOK)
	return io.Copy(w.ResponseWriter, r)
}

func (w *writer) Flush() { _ = w.FlushError() }

// FlushError is the Flush method of http.ResponseController.
func (w *writer) FlushError() error {
	w.begin(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *writer) Push(target string, opts *http.PushOptions) error {
	if pusher, ok := w.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, opts)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated in net/http, but some frameworks panic without it.
func (w *writer) CloseNotify() <-chan bool {
	closed := make(chan bool, 1)
	context.AfterFunc(&w.request.ctx, func() { closed <- true }) // Runs once, when the request ends.
	return closed
}

func (w *writer) SetReadDeadline(t time.Time) error {
	return w.setDeadline((*http.ResponseController).SetReadDeadline, t)
}

func (w *writer) SetWriteDeadline(t time.Time) error {
	return w.setDeadline((*http.ResponseController).SetWriteDeadline, t)
}

// setDeadline keeps a handler from undoing an interruption.
func (w *writer) setDeadline(set func(*http.ResponseController, time.Time) error, t time.Time) error {
	w.request.mu.Lock()
	defer w.request.mu.Unlock()
	if w.request.phase != handling {
		return os.ErrDeadlineExceeded
	}
	return set(http.NewResponseController(w.ResponseWriter), t)
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *writer) begin(status int) {
	if w.status != 0 || !IsFinal(status) {
		return
	}
	w.status = status
	h := w.Header()
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	switch {
	case strings.EqualFold(strings.TrimSpace(mediaType), "text/event-stream"):
		w.request.beginResponse(selfEnding)
		// A client resumes only the stream of a GET. Any other stream is the answer to one call.
		if w.request.HTTP.Method == http.MethodGet {
			w.request.trackEvents()
		}
	case status == http.StatusSwitchingProtocols, h["Content-Length"] != nil, h["Trailer"] != nil, w.request.Aborted():
		w.request.beginResponse(selfEnding)
	default:
		w.request.beginResponse(openEnded)
	}
}

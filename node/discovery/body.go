package discovery

import (
	"fmt"
	"io"
	"net/http"
	"sync"
)

// A requestBody supplies a request's body to each attempt. A RoundTripper closes the body even if
// it fails to connect. So a retry needs a fresh body from GetBody or, for a stream, an attemptBody that
// keeps the stream open while it is unread.
type requestBody struct {
	req     *http.Request
	given   bool         // an attempt is responsible for closing req.Body
	current *attemptBody // the stream, while an attempt has it
}

// next returns the body for a new attempt.
func (b *requestBody) next() (io.ReadCloser, error) {
	first := !b.given
	b.given = true
	switch {
	case b.req.Body == nil || b.req.Body == http.NoBody:
		return b.req.Body, nil
	case b.req.GetBody == nil:
		b.current = &attemptBody{stream: b.req.Body}
		return b.current, nil
	case first:
		return b.req.Body, nil
	}
	body, err := b.req.GetBody()
	if err != nil {
		return nil, fmt.Errorf("rewind request body: %w", err)
	}
	return body, nil
}

// reclaim takes the body back from a failed attempt, and reports whether it can be sent again.
func (b *requestBody) reclaim() bool {
	if b.current == nil {
		return true
	}
	if !b.current.revoke() {
		return false
	}
	b.current, b.given = nil, false
	return true
}

// release makes sure that the body gets closed, now or by the last attempt.
func (b *requestBody) release() {
	if b.current != nil {
		b.current.keep()
	} else if !b.given && b.req.Body != nil {
		b.req.Body.Close()
	}
}

// An attemptBody lends a stream to one attempt. It holds back Close until the attempt has read from the
// stream or is known to be the last one.
type attemptBody struct {
	stream io.ReadCloser

	mu      sync.Mutex // guards the fields below
	kept    bool       // the attempt owns the stream
	revoked bool       // the stream was taken back
	closed  bool       // the attempt has called Close
}

func (l *attemptBody) Read(p []byte) (int, error) {
	l.mu.Lock()
	usable := !l.revoked && !l.closed
	l.kept = l.kept || usable
	l.mu.Unlock()
	if !usable {
		return 0, http.ErrBodyReadAfterClose
	}
	return l.stream.Read(p)
}

func (l *attemptBody) Close() error {
	l.mu.Lock()
	now := l.kept && !l.closed
	l.closed = true
	l.mu.Unlock()
	if now {
		return l.stream.Close()
	}
	return nil
}

// revoke takes the stream back, unless the attempt has begun to read it.
func (l *attemptBody) revoke() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.revoked = !l.kept
	return l.revoked
}

// keep leaves the stream to the attempt, and carries out a Close that was held back.
func (l *attemptBody) keep() {
	l.mu.Lock()
	now := l.closed && !l.kept
	l.kept = true
	l.mu.Unlock()
	if now {
		l.stream.Close()
	}
}

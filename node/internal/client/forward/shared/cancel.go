package shared

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
)

const (
	// cancelPatience is how long the relay of an aborted request waits for the handler to end its response.
	cancelPatience = inflight.Grace / 4
	// noticeDelay stands for the time that an HTTP/1 server takes to notice that its client has closed.
	noticeDelay = 10 * time.Millisecond
)

// passCancellation tells the handler that the context of the relay's request has ended. A handler may
// respond long after that, so the relay stops waiting only if the request is aborted.
func passCancellation(request *inflight.Request, s *mux.Stream) {
	switch {
	case errors.Is(request.HTTP.Context().Err(), context.DeadlineExceeded): // The handler's context has the same deadline.
	case inflight.InputEnded(request.HTTP):
		s.Cancel(mux.InputEnded)
	default:
		s.Cancel(mux.Withdrawn)
	}
	request.OnAbort(func() {
		s.Cancel(mux.Withdrawn)
		s.SetReceiveDeadline(time.Now().Add(cancelPatience))
	})
}

// An inputState says how far a handler has read. An HTTP/1 server notices the end of a connection only
// by reading up to that end.
type inputState int

const (
	inBody    inputState = iota // the end is hidden behind the unread body
	afterBody                   // the server watches for the end
	hijacked                    // only the handler's own reads find the end
)

// A canceler ends the context of an arrival when a server would. The relay reads ahead of the handler,
// and its cancellation overtakes the data, so the cancellation may have to wait.
type canceler struct {
	cancel context.CancelFunc

	mu         sync.Mutex // guards the fields below
	state      inputState
	inputEnded bool
}

// notify is the function for mux.Stream.Notify.
func (c *canceler) notify(reason mux.Reason) {
	switch reason {
	case mux.Withdrawn:
		c.cancel()
	case mux.Unspecified, mux.Broken:
		c.cancelUnlessHijacked()
	case mux.InputEnded:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.inputEnded = true
		c.noticeLocked()
	case mux.Finished: // A relay sends no last message.
	}
}

// advance records the handler's progress.
func (c *canceler) advance(to inputState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if to > c.state {
		c.state = to
		c.noticeLocked()
	}
}

func (c *canceler) noticeLocked() {
	if c.inputEnded && c.state == afterBody {
		time.AfterFunc(noticeDelay, c.cancelUnlessHijacked)
	}
}

func (c *canceler) cancelUnlessHijacked() {
	c.mu.Lock()
	state := c.state
	c.mu.Unlock()
	if state != hijacked {
		c.cancel()
	}
}

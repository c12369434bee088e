package hop

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
)

// SilenceDelay is how long a request waits for the first byte of its body before the handler runs
// anyway. The client may be waiting for the handler to speak first.
const SilenceDelay = 20 * time.Millisecond

// unavailableText is the body of a refusal. Release 0.10.0 recognizes a refusal by it.
const unavailableText = "no owner was reached; nothing was done"

// RespondUnavailable responds that the request did not run and may be sent again.
func RespondUnavailable(w http.ResponseWriter) {
	// This is http.Error with fewer allocations, because an overloaded node does little else.
	values := []string{"1", "text/plain; charset=utf-8", "nosniff"}
	h := w.Header()
	delete(h, "Content-Length")
	h["Retry-After"] = values[0:1:1]
	h["Content-Type"] = values[1:2:2]
	h["X-Content-Type-Options"] = values[2:3:3]
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, unavailableText+"\n")
}

// RespondInvalid responds that no node can run the request.
func RespondInvalid(w http.ResponseWriter, cause error) {
	http.Error(w, fmt.Sprintf("the request cannot be forwarded, and did not run: %v", cause), http.StatusBadRequest)
}

// LimitDrain limits to d how long the server waits for the rest of a body that is no longer needed.
// It interrupts a read of the body, during which reading must be held.
func LimitDrain(ctx context.Context, w http.ResponseWriter, reading *sync.Mutex, d time.Duration) {
	inflight.CloseGently(ctx, w)
	c := http.NewResponseController(w)
	if !reading.TryLock() {
		if c.SetReadDeadline(time.Now().Add(-time.Second)) != nil {
			return // Deadlines are not supported, so the read cannot be interrupted.
		}
		reading.Lock() // The server would clear the next deadline during a read.
	}
	defer reading.Unlock()
	_ = c.SetReadDeadline(time.Now().Add(d))
}

// TimeoutUntil converts a deadline for a node with another clock. Zero stands for no deadline.
func TimeoutUntil(deadline time.Time) int64 {
	if deadline.IsZero() {
		return 0
	}
	return cmp.Or(int64(time.Until(deadline)), -1)
}

// DeadlineAfter undoes TimeoutUntil.
func DeadlineAfter(timeout int64) time.Time {
	if timeout == 0 {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(timeout))
}

package httpproxy

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// remoteDeadlines keeps the forwarding node from ending a request before the handler's deadlines do.
// The handler's own node enforces them, so the other node needs only a later deadline. It gets twice the
// time, which saves most calls of a handler that renews its deadline for each write.
type remoteDeadlines struct {
	service *Service

	mu          sync.Mutex    // guards the fields below
	read, write time.Time     // of the forwarding node, or zero if unknown
	sent        chan struct{} // closed when the latest call has ended, so that calls keep their order
}

// forever stands for no deadline.
const forever = 100 * 365 * 24 * time.Hour

// SetReadDeadline is for http.ResponseController.
func (w *ownerWriter) SetReadDeadline(t time.Time) error {
	w.deadlines.extend(w.origin, false, t)
	if hop.TimeoutUntil(t) < 0 {
		w.expired.Store(true)
	}
	return http.NewResponseController(w.ResponseWriter).SetReadDeadline(t)
}

// SetWriteDeadline is for http.ResponseController.
func (w *ownerWriter) SetWriteDeadline(t time.Time) error {
	w.deadlines.extend(w.origin, true, t)
	return http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t)
}

// extend does not wait for the call, so that a lost node cannot block the handler.
func (d *remoteDeadlines) extend(o *wire.ForwardOrigin, write bool, t time.Time) {
	left := forever
	if !t.IsZero() {
		left = min(time.Until(t), forever)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	remote := &d.read
	if write {
		remote = &d.write
	}
	if o.GetSender() == "" || left <= 0 || time.Until(*remote) >= left {
		return
	}
	*remote = time.Now().Add(2 * left)
	s, earlier, done := d.service, d.sent, make(chan struct{})
	d.sent = done
	q := &wire.ForwardDeadlineRequest{Header: s.peers.Header(), Attempt: o.GetAttempt(), Write: write, Timeout: int64(2 * left)}
	s.rt.Tasks.Go(func() { // Stops within one attempt's timeout.
		defer close(done)
		ctx, cancel := context.WithTimeout(s.rt.Ctx, s.rt.AttemptTimeout())
		defer cancel()
		if earlier != nil {
			<-earlier
		}
		if err := s.peers.Call(ctx, o.GetSender(), wire.MethodForwardDeadline, q, &wire.ForwardDeadlineReply{}); err != nil {
			s.rt.Log.Debug("cannot move a deadline on the forwarding node", "peer", o.GetSender(), "err", err)
		}
	})
}

// HandleDeadline moves a deadline of an attempt that is still in progress.
func (s *Service) HandleDeadline(q *wire.ForwardDeadlineRequest) *wire.ForwardDeadlineReply {
	if w, ok := s.writers.Load(string(q.GetAttempt())); ok {
		control := http.NewResponseController(w.(http.ResponseWriter))
		set := control.SetReadDeadline
		if q.GetWrite() {
			set = control.SetWriteDeadline
		}
		_ = set(hop.DeadlineAfter(q.GetTimeout())) // The request may have just ended.
	}
	return &wire.ForwardDeadlineReply{}
}

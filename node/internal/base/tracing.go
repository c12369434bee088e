package base

import (
	"context"
	"net/http"
	"slices"
	"time"
)

// A Delivery is the internal form of node.Delivery.
type Delivery struct {
	Err       error
	Abandoned bool // the HTTP client has gone, even if its context has not ended yet
	Holder    string
	Wait      time.Duration
}

// A TaskChange is the internal form of node.TaskChange.
type TaskChange struct {
	Set, Key string
	Token    uint64
	Started  bool
	Cause    string
	Took     time.Duration
	Err      error
}

// Tracing reports whether an observer follows requests between nodes. Callers check it before they
// prepare a header, so that observers for metrics add no cost.
func (s *Observers) Tracing() bool {
	return slices.ContainsFunc(s.all(), func(o *Observer) bool { return o.Send != nil || o.Receive != nil })
}

// Send reports that a request sets out for the holder of its key. The observers may change header.
func (s *Observers) Send(ctx context.Context, c Call, header http.Header) (end func(Delivery)) {
	c.Background = IsBackground(ctx)
	var ends endings[Delivery]
	for _, o := range s.all() {
		if o.Send != nil {
			ends = append(ends, o.Send(ctx, c, header))
		}
	}
	return ends.run
}

// Receive reports that a request has arrived with the header of Send. It returns the handler's context.
func (s *Observers) Receive(ctx context.Context, c Call, header http.Header) (context.Context, Span) {
	var ends endings[error]
	for _, o := range s.all() {
		if o.Receive != nil {
			var end func(error)
			ctx, end = o.Receive(ctx, c, header)
			ends = append(ends, end)
		}
	}
	return ctx, ends.run
}

// Task reports the start or the stop of a task's run. The caller must hold no mutex.
func (s *Observers) Task(c TaskChange) {
	for _, o := range s.all() {
		if o.Task != nil {
			o.Task(c)
		}
	}
}

// endings are the functions that the observers of one request have returned. Some may be nil.
type endings[T any] []func(T)

func (e endings[T]) run(result T) {
	for _, end := range slices.Backward(e) {
		if end != nil {
			end(result)
		}
	}
}

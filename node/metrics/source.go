package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
)

const (
	readTimeout = 30 * time.Second
	// maxPending is how long a result stands in for a read that has not returned. Only a disk that
	// hangs keeps a read that long.
	maxPending = readTimeout + 10*time.Second
)

// A source is a group of metrics whose values come from the disk or from other nodes, so that
// reading them can be slow or fail. At most one read is in progress.
type source struct {
	name     string
	families []family
	// read returns the current series. It may return some of them together with an error.
	read func(ctx context.Context, n *node.Node) ([]prometheus.Metric, error)

	mu      sync.Mutex    // guards the fields below
	pending chan struct{} // closed when the read in progress ends; nil if there is none
	began   time.Time     // of the read in progress
	samples []prometheus.Metric
	ok      bool // the last read succeeded
}

func sourceUp() family {
	return gauge("oarlock_source_up", "1 if the last read of a group of metrics succeeded.", "source")
}

// refresh starts a read unless one is in progress. The channel is closed when that read ends.
func (s *source) refresh(ctx context.Context, n *node.Node) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending != nil {
		return s.pending
	}
	done := make(chan struct{})
	s.pending, s.began = done, time.Now()
	go func() { // Stops after readTimeout, with the node or the collector, or when the disk answers.
		defer close(done)
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		samples, err := s.read(ctx, n)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pending, s.samples, s.ok = nil, samples, err == nil
	}()
	return done
}

// collect emits the result of the last read that ended.
func (s *source) collect(ch chan<- prometheus.Metric) {
	s.mu.Lock()
	samples, ok := s.samples, s.ok
	if s.pending != nil && time.Since(s.began) > maxPending {
		samples, ok = nil, false
	}
	s.mu.Unlock()
	for _, m := range samples {
		ch <- m
	}
	ch <- sourceUp().sample(oneIf(ok), s.name)
}

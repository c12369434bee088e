package ratelimit

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// maxBatch limits the requests in one message.
	maxBatch = 1024
	// maxInFlight limits a lane's unanswered messages. Later requests collect in the next message.
	maxInFlight = 4
)

// A path leads to the owner of a shard, through the node relay unless that is empty.
type path struct{ owner, relay string }

// A lane batches the requests of all shards that have the same path. It never delays a request to
// fill a batch.
type lane struct {
	path
	s        *Service
	inFlight chan struct{} // has an element for each unanswered message
	busy     atomic.Bool   // the last message met concurrent callers

	mu   sync.Mutex // guards open and its takes
	open *batch     // accepts more requests; may be nil
}

// A batch is the requests of one message.
type batch struct {
	takes []*wire.Take
	done  chan struct{} // closed when the fields below are set

	decisions []decision
	timedOut  bool
}

// add queues a request, and returns its batch and its index there.
func (l *lane) add(t *wire.Take) (b *batch, index int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil || len(l.open.takes) == maxBatch {
		next := &batch{done: make(chan struct{})}
		if !l.s.rt.Tasks.Go(func() { l.send(next) }) { // Stops within the timeout, or with the node.
			return nil, 0, l.s.rt.ClosedErr()
		}
		l.open = next
	}
	l.open.takes = append(l.open.takes, t)
	return l.open, len(l.open.takes) - 1, nil
}

// send sends a batch. It reports failures to the routes itself, because callers with short deadlines
// may all have left by then.
func (l *lane) send(b *batch) {
	defer close(b.done)
	deadline := time.Now().Add(l.s.timeout())
	ctx, cancel := context.WithDeadline(l.s.rt.Ctx, deadline)
	defer cancel()
	if l.busy.Load() { // For a single caller, yielding would only wake another thread.
		runtime.Gosched() // Callers that are ready to run can still join the batch.
	}
	select {
	case l.inFlight <- struct{}{}:
		defer func() { <-l.inFlight }()
	case <-ctx.Done():
	}
	l.mu.Lock()
	if l.open == b {
		l.open = nil
	}
	l.mu.Unlock()
	l.busy.Store(len(b.takes) > 1 || len(l.inFlight) > 1)
	reply, err := l.s.exchange(ctx, l.path, b.takes)
	b.decisions, b.timedOut = make([]decision, len(b.takes)), err != nil && ctx.Err() != nil
	now := l.s.rt.Clock.Now()
	for i, t := range b.takes {
		if err == nil {
			b.decisions[i] = decodeDecision(reply.GetResults()[i], now)
		}
		if !b.decisions[i].served() {
			l.s.shards[t.GetShard()].route.failed(l, deadline)
		}
	}
}

// exchange sends requests along a path, which may end at this node. The reply has a result for each
// request.
func (s *Service) exchange(ctx context.Context, p path, takes []*wire.Take) (*wire.TakeReply, error) {
	q, to := &wire.TakeRequest{Header: s.peers.Header(), Takes: takes}, p.owner
	if to == s.rt.ID.Node {
		return s.HandleTake(ctx, q)
	}
	if p.relay != "" {
		q.RelayTo, to = p.owner, p.relay
	}
	reply := &wire.TakeReply{}
	if err := s.peers.Call(ctx, to, wire.MethodTake, q, reply); err != nil {
		return nil, err
	}
	if len(reply.GetResults()) != len(takes) {
		return nil, fmt.Errorf("the reply has %d results for %d requests", len(reply.GetResults()), len(takes))
	}
	return reply, nil
}

// useLane gives a route the lane of a path. A lane lives as long as some route uses it.
func (s *Service) useLane(r *route, p path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sh := range s.shards {
		if l := sh.route.lane.Load(); l != nil && l.path == p {
			r.lane.Store(l)
			return
		}
	}
	r.lane.Store(&lane{path: p, s: s, inFlight: make(chan struct{}, maxInFlight)})
}

package base

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// An Observer is the internal form of node.Observer, which documents it. Any field may be nil.
type Observer struct {
	Call      func(context.Context, Call) func(error)
	Ownership func(OwnershipChange)
	Sync      func(took time.Duration)
	Ping      func(peer string, rtt time.Duration)
	Send      func(context.Context, Call, http.Header) func(Delivery)
	Receive   func(context.Context, Call, http.Header) (context.Context, func(error))
	Task      func(TaskChange)
}

// A Call is the internal form of node.Call.
type Call struct {
	Op         string
	Shard      int
	Name       string
	Waits      bool
	Method     string
	Background bool
}

// A HandlerError ends the Span of a call whose handler returned an error. Such an error says nothing
// about the cluster, whichever errors it matches.
type HandlerError struct{ Err error }

func (e HandlerError) Error() string { return e.Err.Error() }

// An OwnershipChange is the beginning or the end of an ownership on this node.
type OwnershipChange struct {
	Shard int
	Token uint64
	Cause string
	At    time.Time
}

// The causes of an OwnershipChange. Package node exports and documents them.
const (
	CauseFirst        = "first"
	CauseHandover     = "handover"
	CauseFailover     = "failover"
	CauseRebalance    = "rebalance"
	CauseDrain        = "drain"
	CauseShutdown     = "shutdown"
	CauseLeaseExpired = "lease_expired"
	CauseDiskStalled  = "disk_stalled"
	CauseSuperseded   = "superseded"
	CauseStopped      = "stopped"
)

// maxQueuedChanges bounds the memory that an observer that hangs can take.
const maxQueuedChanges = 1 << 14

// Observers are the observers of a node. Without any, each method costs one atomic load. The zero
// value is ready.
type Observers struct {
	list atomic.Pointer[[]*Observer] // nil if empty; replaced, never changed

	mu         sync.Mutex // guards the fields below, and changes of list
	changes    []OwnershipChange
	delivering bool
}

// Add adds o and returns a function that removes it.
func (s *Observers) Add(o *Observer) (remove func()) {
	s.edit(func(l []*Observer) []*Observer { return append(l, o) })
	return func() {
		s.edit(func(l []*Observer) []*Observer {
			return slices.DeleteFunc(l, func(x *Observer) bool { return x == o })
		})
	}
}

func (s *Observers) edit(f func([]*Observer) []*Observer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := f(slices.Clone(s.all())); len(l) > 0 {
		s.list.Store(&l)
	} else {
		s.list.Store(nil)
	}
}

func (s *Observers) all() []*Observer {
	if l := s.list.Load(); l != nil {
		return *l
	}
	return nil
}

// Any reports whether there is an observer.
func (s *Observers) Any() bool { return s.list.Load() != nil }

// A Span is an observed call in progress. It is nil if the call is not observed.
type Span func(error)

// End reports the result of the call. It takes a pointer so that it can be deferred.
func (s Span) End(err *error) {
	if s != nil {
		s(*err)
	}
}

// Call reports the beginning of a public call with the caller's context.
func (s *Observers) Call(ctx context.Context, op string, shard int, name string, waits bool) Span {
	return s.Begin(ctx, Call{Op: op, Shard: shard, Name: name, Waits: waits})
}

// Begin is Call for any description of a call.
func (s *Observers) Begin(ctx context.Context, c Call) (span Span) {
	c.Background = s.Any() && IsBackground(ctx)
	for _, o := range s.all() {
		if o.Call == nil {
			continue
		}
		switch outer, end := span, o.Call(ctx, c); {
		case end == nil:
		case outer == nil:
			span = end
		default:
			span = func(err error) {
				end(err)
				outer(err)
			}
		}
	}
	return span
}

// Sync reports a sync of the database's log.
func (s *Observers) Sync(took time.Duration) {
	for _, o := range s.all() {
		if o.Sync != nil {
			o.Sync(took)
		}
	}
}

// Ping reports an answered gossip probe.
func (s *Observers) Ping(peer string, rtt time.Duration) {
	for _, o := range s.all() {
		if o.Ping != nil {
			o.Ping(peer, rtt)
		}
	}
}

// Ownership queues a change for the observers. Ownerships end in timers and apply workers, under
// locks, so no user code may run there.
func (s *Observers) Ownership(c OwnershipChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.changes) < maxQueuedChanges {
		s.changes = append(s.changes, c)
	}
	if !s.delivering {
		s.delivering = true
		// Stops when the queue is empty. Nothing waits for it, because an observer may call Close.
		go s.deliver()
	}
}

func (s *Observers) deliver() {
	for changes := s.take(); len(changes) > 0; changes = s.take() {
		for _, c := range changes {
			for _, o := range s.all() {
				if o.Ownership != nil {
					o.Ownership(c)
				}
			}
		}
	}
}

// take empties the queue. If it was empty already, the delivery ends.
func (s *Observers) take() (changes []OwnershipChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changes, s.changes = s.changes, nil
	s.delivering = len(changes) > 0
	return changes
}

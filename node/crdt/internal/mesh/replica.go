package mesh

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt/internal/state"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Replica is one node's copy of a value. It is safe for concurrent use.
type Replica struct {
	node    *node.Node
	name    string
	topic   string
	writer  uint64
	opened  time.Time
	peers   *peers
	wake    chan struct{} // makes run look for work
	closed  atomic.Bool
	refused atomic.Uint64 // writes that found the value full
	close   func()

	mu      sync.Mutex // guards the fields below
	state   *state.State
	changed chan struct{}            // nil until a caller asks for it
	pulls   map[uint64]chan struct{} // by writer; closed when the pull of that log ends
}

// Open starts a replica, which runs until Close is called or the node stops. It chooses c.Writer.
func Open(n *node.Node, name string, c state.Config) (*Replica, error) {
	c.Writer = 1 + rand.Uint64N(math.MaxUint64)
	r := &Replica{
		node: n, name: name, topic: fmt.Sprintf("oarlock/crdt/%s/%s", c.Kind, name), writer: c.Writer, opened: time.Now(),
		peers: &peers{self: n.ID()}, wake: make(chan struct{}, 1),
		state: state.New(c), pulls: map[uint64]chan struct{}{},
	}
	stopAnswering, err := n.Answer(r.topic, r.answer)
	if errors.Is(err, node.ErrConflict) {
		err = fmt.Errorf("%w: it is already open on this node", node.ErrConflict)
	}
	if err != nil {
		return nil, err
	}
	removeHook, err := n.OnShutdown(func(ctx context.Context) error {
		r.peers.stopBatching() // Callbacks may write until the node closes.
		r.flush(ctx)
		return nil
	})
	if err != nil {
		stopAnswering()
		return nil, err
	}
	openReplicas.Store(r, nil)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { r.run(ctx) }) // Stops when ctx ends.
	running.Go(func() {               // Stops when ctx ends or the node stops.
		for _, err := range n.WatchMembers(ctx) {
			if err != nil {
				break
			}
			r.peers.stale.Store(true)
			r.signal()
		}
		cancel()
		r.markClosed()
	})
	r.close = sync.OnceFunc(func() {
		r.markClosed()
		r.flush(ctx)
		cancel()
		running.Wait()
		removeHook()
		stopAnswering()
	})
	return r, nil
}

// View calls fn with the state locked. Entries may expire or be merged in fn.
func (r *Replica) View(fn func(s *state.State, now time.Duration)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.state.Changes()
	fn(r.state, time.Since(r.opened))
	if r.state.Changes() != before {
		r.notifyLocked()
	}
}

// Write is View for a local write, which is then sent to the peers.
func (r *Replica) Write(fn func(s *state.State, now time.Duration) error) (err error) {
	r.View(func(s *state.State, now time.Duration) {
		err = r.Err()
		if err == nil {
			err = fn(s, now)
		}
	})
	if errors.Is(err, state.ErrFull) {
		r.refused.Add(1)
	}
	r.signal()
	return err
}

// Changed returns a channel that is closed at the next change, or when the replica is closed.
func (r *Replica) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	changed := r.changed
	if r.closed.Load() {
		r.notifyLocked()
	}
	return changed
}

// Err returns node.ErrClosed if the replica or its node is closed.
func (r *Replica) Err() error {
	select {
	case <-r.node.Done():
	default:
		if !r.closed.Load() {
			return nil
		}
	}
	return node.ErrClosed
}

// Close sends the peers what they lack, and stops the replica. It is idempotent.
func (r *Replica) Close() { r.close() }

func (r *Replica) markClosed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed.Store(true)
	openReplicas.Delete(r)
	r.notifyLocked()
}

func (r *Replica) notifyLocked() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

func (r *Replica) signal() {
	syncx.Wake(r.wake)
}

package worker

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// Registry tracks the running Own calls and broadcasts changes of owner.
type Registry struct {
	rt    *base.Runtime
	peers *peer.Client

	handlers atomic.Int64 // of package node/call

	mu     sync.Mutex // guards the fields below
	calls  map[*worker]struct{}
	ending map[*worker]struct{} // calls that start nothing new and wait for their last callbacks
	// lastEnded is when a call of the program last ended, as time since boot.
	lastEnded time.Duration
	// ended has the same time for each name whose call has ended within about base.RolloutStepTime.
	ended map[string]time.Duration
}

// NewRegistry returns a registry without workers.
func NewRegistry(rt *base.Runtime, peers *peer.Client) *Registry {
	return &Registry{rt: rt, peers: peers, calls: map[*worker]struct{}{}, ending: map[*worker]struct{}{}, ended: map[string]time.Duration{}}
}

func (reg *Registry) register(w *worker) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.calls[w] = struct{}{}
}

// unregister records that c is ending. Its remaining callbacks still count until the last one has
// returned.
func (reg *Registry) unregister(w *worker) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(reg.calls, w)
	reg.ending[w] = struct{}{}
	if w.belongsToProgram() {
		reg.lastEnded = reg.rt.Clock.Fast()
		reg.ended[w.name] = reg.lastEnded
		reg.pruneEndedLocked()
	}
}

// forget records that the last callback of c has returned.
func (reg *Registry) forget(w *worker) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	delete(reg.ending, w)
}

// all returns the running Own calls.
func (reg *Registry) all() []*worker {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.Collect(maps.Keys(reg.calls))
}

// allIncludingEnding returns the running Own calls and those that are waiting for their last
// callbacks.
func (reg *Registry) allIncludingEnding() []*worker {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(reg.calls)), maps.Keys(reg.ending))
}

// AddHandler counts a handler of calls as an Own call without a limit, until remove is called.
func (reg *Registry) AddHandler() (remove func()) {
	add := func(n int64) {
		reg.handlers.Add(n)
		reg.Advertise()
	}
	add(1)
	return func() { add(-1) }
}

// Room reports whether any Own call is running, and returns the smallest number of free slots among
// the calls. A result of -1 means no limit.
func (reg *Registry) Room() (runs bool, room int) { return reg.roomIn(reg.all()) }

func (reg *Registry) roomIn(calls []*worker) (runs bool, room int) {
	room = -1
	for _, w := range calls {
		if n, limited := w.freeSlots(); limited && (room < 0 || n < room) {
			room = n
		}
	}
	if len(calls) == 0 && reg.handlers.Load() == 0 {
		return false, 0
	}
	return true, room
}

// Waits reports whether this node owns the shard and some Own call has no slot for it.
func (reg *Registry) Waits(local *shard.Local) bool {
	return slices.ContainsFunc(reg.all(), func(w *worker) bool { return w.waitsForSlot(local) })
}

// Lingers reports whether a callback for the shard has outlived an earlier ownership but is still
// within DrainTimeout.
func (reg *Registry) Lingers(local *shard.Local) bool {
	return slices.ContainsFunc(reg.allIncludingEnding(), func(w *worker) bool { return w.isDraining(local) })
}

// Runs reports whether a callback of Own for the shard is still running, under any ownership.
func (reg *Registry) Runs(local *shard.Local) bool {
	return slices.ContainsFunc(reg.allIncludingEnding(), func(w *worker) bool { return w.isRunning(local) })
}

// Gained announces a new ownership of this node and starts the callbacks for it.
func (reg *Registry) Gained(o *shard.Ownership) {
	if o.Local().ID == 0 {
		return
	}
	for _, w := range reg.all() {
		w.start(o.Local())
	}
}

// RunsUnder reports whether a callback runs under o, or did a moment ago.
func (reg *Registry) RunsUnder(o *shard.Ownership) bool {
	return slices.ContainsFunc(reg.allIncludingEnding(), func(w *worker) bool { return w.runsUnder(o) })
}

// Advertise gossips whether Own runs on this node, whether it has done so for a while, and how many
// more shards it can take. It does nothing unless one of these has changed.
func (reg *Registry) Advertise() {
	if reg.rt.Ctx.Err() != nil {
		return
	}
	calls := reg.all()
	runs, room := reg.roomIn(calls)
	steady := slices.ContainsFunc(calls, reg.isSteady)
	if r := reg.peers.Gossip.Self(); r.Runs == runs && r.Room == room && r.SteadyWorker == steady {
		return
	}
	err := reg.peers.Gossip.Update(func(r *membership.Record) { r.Runs, r.Room, r.SteadyWorker = runs, room, steady })
	if err != nil && !errors.Is(err, membership.ErrClosed) { // ErrClosed means that the node has left.
		reg.rt.Log.Warn("cannot gossip whether Own runs", "err", err)
	}
}

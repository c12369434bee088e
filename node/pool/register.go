package pool

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// A WorkerState says whether a worker takes partitions.
type WorkerState string

// The states of a worker.
const (
	WorkerActive     WorkerState = "active"
	WorkerLeaving    WorkerState = "leaving"    // handing its partitions over
	WorkerRestarting WorkerState = "restarting" // see OwnOptions.RestartWait
)

// A registration is the record of a worker. It is ephemeral, except that the record of a restarting
// worker has a TTL. The shard's owner times that, so a change of planner does not prolong the wait.
type registration struct {
	Name    string      `json:"name"`
	Zone    string      `json:"zone,omitempty"`
	Weight  int         `json:"weight"`
	Max     int         `json:"max,omitempty"`
	State   WorkerState `json:"state"`
	Session node.Token  `json:"session"`
	// Format is the newest cluster format that the worker supports. Releases up to 0.5.0 omit it.
	Format uint32 `json:"format,omitempty"`
}

// forPlanner returns the worker as the planner needs it, whatever the record says.
func (r registration) forPlanner(id string) assign.Worker {
	w := assign.Worker{
		ID: id, Zone: r.Zone, State: assign.Leaving,
		Weight: min(max(r.Weight, 1), maxWeight), Max: min(max(r.Max, 0), MaxPartitions),
	}
	switch r.State {
	case WorkerActive:
		w.State = assign.Active
	case WorkerRestarting:
		w.State = assign.Restarting
	}
	return w
}

// membership says whether a worker is registered. Only then is its plan likely to be current, so
// only then does it request locks or ask others to release theirs.
type membership struct {
	session atomic.Pointer[node.Session] // set once the view shows the registration
	joined  syncx.Notifier
}

func (m *membership) current() bool { return m.session.Load().Check() == nil }

// await waits until the worker is registered. It returns false if ctx ends first.
func (m *membership) await(ctx context.Context) bool {
	for {
		joined := m.joined.Next()
		if m.current() {
			return ctx.Err() == nil
		}
		if syncx.Await(ctx, joined) != nil {
			return false
		}
	}
}

// register keeps the worker registered until ctx ends. Once departing is closed, it announces that.
func (w *worker) register(ctx context.Context, departing <-chan struct{}) {
	for {
		err := w.holdSession(ctx, departing)
		if ctx.Err() != nil || errors.Is(err, node.ErrClosed) || w.life.Err() != nil {
			break
		}
		w.log.Warn("the worker is not registered with its pool", "err", err)
		if !syncx.Sleep(ctx, retryInterval) {
			break
		}
	}
}

// holdSession registers the worker under a new session, and campaigns for the planner under it,
// until ctx ends or the session is lost.
func (w *worker) holdSession(ctx context.Context, departing <-chan struct{}) error {
	session, err := w.home.Session(ctx, 0)
	if err != nil {
		return err
	}
	r := registration{Name: w.n.Name(), Zone: zoneOf(w.n), State: WorkerActive, Session: session.Token(), Format: fsm.Version}
	defer func() { w.endSession(ctx, session, r) }()
	ctx, cancel := context.WithCancel(session.Context(ctx))
	var planner sync.WaitGroup
	defer planner.Wait()
	defer cancel()

	for campaigning := false; ; {
		changed, optsChanged, o := w.viewChanged.Next(), w.optsChanged.Next(), w.opts.Load()
		r.Weight, r.Max = o.Weight, o.Max
		// The record is also written again if a late write of an earlier session has replaced it.
		if w.view.Load().workers[w.n.ID()] != r {
			revision, err := w.announce(ctx, session, r)
			if errors.Is(err, node.ErrClosed) || ctx.Err() != nil {
				return err
			} else if err != nil {
				w.log.Warn("cannot register the worker with its pool", "err", err)
				syncx.Sleep(ctx, retryInterval)
			} else if !w.awaitView(ctx, revision) {
				return context.Cause(ctx)
			}
			continue
		}
		if !campaigning {
			campaigning = true
			w.member.session.Store(session)
			w.member.joined.Notify()
			planner.Go(func() { w.campaign(ctx, session) }) // Stops when ctx ends.
		}
		select {
		case <-changed:
		case <-optsChanged:
		case <-departing:
			r.State, departing = WorkerLeaving, nil
			if w.restarts() {
				r.State = WorkerRestarting
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (w *worker) announce(ctx context.Context, session *node.Session, r registration) (node.Revision, error) {
	o := &node.PutOptions{Ephemeral: true}
	if r.State == WorkerRestarting {
		o = &node.PutOptions{TTL: w.opts.Load().RestartWait}
	}
	value, _ := json.Marshal(r) // Strings and integers always encode.
	return w.home.In(session).Put(ctx, w.keys.key(workerPrefix+w.n.ID()), value, o)
}

// endSession closes the session, which deletes an ephemeral registration. If that takes long, the
// node continues it in the background.
func (w *worker) endSession(ctx context.Context, session *node.Session, r registration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.courtesy())
	defer cancel()
	// Write the registration again, so that RestartWait counts from the return of the callbacks.
	if w.restarts() {
		r.State = WorkerRestarting
		if _, err := w.announce(ctx, session, r); err != nil {
			w.log.Warn("cannot ask the pool to wait for this worker's restart", "err", err)
		}
	}
	_ = session.Close(ctx)
}

func zoneOf(n *node.Node) string {
	for m := range n.Members() {
		if m.ID == n.ID() {
			return m.Zone
		}
	}
	return ""
}

package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A Node is one process's member of a cluster. Create it with [Open]. It is safe for concurrent
// use.
//
// The library never exits or blocks the process. A node that cannot continue enters [StateFailed],
// which [Node.Done] and [Node.Err] report.
type Node struct {
	c    Config
	env  *env.Env
	log  hclog.Logger
	me   owner.ID // this node's UUID and incarnation
	home *home
	life lifetime
	net  network
	disk diskState

	cluster  atomic.Pointer[cluster] // nil until the node belongs to a cluster
	founded  chan struct{}           // closed when cluster is set
	founding founding
	owning   owning
	leading  leading
	renewer  *renewer
	stats    counters
	attempt  atomic.Uint64 // numbers proposal attempts; starts at a random value
}

// lifetime holds the state that is needed to stop a node.
type lifetime struct {
	ctx    context.Context // root context; canceled when the node closes or fails
	cancel context.CancelCauseFunc
	tasks  tasks
	calls  *gate
	done   chan struct{} // closed when the node has failed or is closed
	opened chan struct{} // closed when Open has finished opening resources

	retired atomic.Bool     // set when a shutdown begins to end the sessions
	lines   logbridge.Lines // log lines queued for the logger

	mu       sync.Mutex    // guards the fields below
	err      error         // why the node stopped; nil after Close or Shutdown
	state    State         // only increases
	closed   chan struct{} // non-nil once stopping begins; closed when it is complete
	closeErr error         // written before the closed channel is closed
}

func (l *lifetime) init() {
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.calls = newGate()
	l.done, l.opened = make(chan struct{}), make(chan struct{})
}

// network holds a node's connections to other nodes.
type network struct {
	transport transport.Transport
	gossip    *membership.Membership
	server    *rpc.Server
	client    *rpc.Client
	waits     *rpc.Client // for long polls, so that thousands of them delay no other call
	known     *addresses
	large     *semaphore.Weighted // limits the bytes of large entries being replicated
	entries   atomic.Int32        // entries being replicated, across all owned shards
	nonce     uint64              // distinguishes this process from one in a copy of the directory
	opened    time.Duration       // when the network was opened, as time since boot
	drains    drains              // drain state announced to other nodes

	once   sync.Once // sets closed
	closed error
}

// close stops gossip and releases the ports. It is idempotent.
func (w *network) close() error {
	w.once.Do(func() {
		if w.gossip != nil {
			w.closed = w.gossip.Close()
		}
		if w.transport != nil {
			w.closed = errors.Join(w.closed, w.transport.Close())
		}
	})
	return w.closed
}

// diskState is where a node keeps its state.
type diskState struct {
	db      *pebble.DB
	log     *storage.Guard
	host    *raft.Host  // nil until the node belongs to a cluster
	detach  func()      // detaches the node's logger from dragonboat
	stalled atomic.Bool // set while the disk is stalled
	low     atomic.Bool // set while the disk is nearly full

	arrivals arrivals // incoming snapshots, for the free-space check
}

// Open starts a node in c.Dir. It returns once the directory is locked and the ports are open. It
// does not wait for a cluster: bootstrapping, joining and elections continue in the background. Use
// [Node.Ready] to wait for them.
//
// If the node's address has changed, Open first spends up to 500 ms checking whether the node still
// runs at its old address. The context bounds only the opening, not the node's lifetime, and it
// cannot interrupt a stalled disk.
//
// If c is invalid, the error joins all of its problems, each of which matches [ErrInvalid].
// Otherwise an error matches [ErrDirLocked] or describes a disk or network failure.
func Open(ctx context.Context, c Config) (*Node, error) {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return nil, fmt.Errorf("open node: %w", err)
	}
	e, err := env.From(ctx)
	if err != nil {
		return nil, fmt.Errorf("open node: %w", err)
	}
	n := &Node{c: c, env: e, log: c.Logger, founded: make(chan struct{})}
	n.life.init()
	n.attempt.Store(randomAttempt())
	n.owning.init()
	n.leading.init()
	n.founding.n = n
	err = n.open(ctx)
	close(n.life.opened)
	if err == nil {
		err = n.Err() // The node may have failed while opening.
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open node: %w", c.mendDisk(err)), n.Close())
	}
	n.life.tasks.spawn(n.live)
	// Stops after the lookup or when the node stops.
	n.life.tasks.spawn(func() { n.checkAdvertised(n.life.ctx) })
	if e.Inspect != nil {
		e.Inspect(inspector{n})
	}
	return n, nil
}

func (n *Node) open(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var err error
	if n.home, err = openHome(n.env, n.c.Dir, n.maxFormat()); err != nil {
		return err
	}
	n.me = owner.ID{Node: n.home.id.ID, Incarnation: n.home.id.Incarnation}
	if n.home.id.Founded {
		if err := n.c.matches(n.home.plan); err != nil {
			return err
		}
	}
	n.disk.detach = logbridge.AttachHere(n.log, n.env.Here)
	if n.disk.db, err = n.openState(); err != nil {
		return err
	}
	if err := n.openNetwork(ctx); err != nil {
		return err
	}
	n.renewer = newRenewer(n)
	return nil
}

// maxFormat returns the newest cluster format version that this binary supports.
func (n *Node) maxFormat() uint32 {
	if n.env.MaxFormat != 0 {
		return n.env.MaxFormat
	}
	return fsm.Version
}

// ID returns the node's UUID. The UUID is generated when the node first starts in an empty
// directory, and it never changes.
func (n *Node) ID() string { return n.me.Node }

// Name returns [Config.Name].
func (n *Node) Name() string { return n.c.Name }

// Addr returns the host:port at which peers reach the node. If the configured port is 0, Addr has
// the port that was chosen.
func (n *Node) Addr() string { return n.net.transport.Addr() }

// Done returns a channel that is closed when the node has been closed, has failed or has been
// removed from its cluster. [Node.Err] distinguishes these cases.
func (n *Node) Done() <-chan struct{} { return n.life.done }

// Err returns the reason why the node cannot continue. It returns nil while the node runs and after
// it was stopped by [Node.Close] or [Node.Shutdown].
func (n *Node) Err() error {
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	return n.life.err
}

// Healthy is meant for liveness probes. It returns an error only if the node has failed or has been
// removed. A lost quorum is not an error here, because a restart would not fix it.
func (n *Node) Healthy() error { return n.Err() }

// fail stops a node that cannot continue: its holds are lost, its calls return and its resources
// are closed. The process keeps running. It does not block.
func (n *Node) fail(err error) {
	err = n.c.mendDisk(err)
	if n.ending(StateFailed, err) {
		n.endAside("node failed", "node", n.me.Node, "err", err)
	}
}

// lastWords is how long a node that stops by itself waits for the reason to be logged. The wait
// comes before Done is closed, because the user may then exit the process.
const lastWords = time.Second

// endAside logs the reason and stops the node, both in the background. The caller may hold database
// locks, and the logger may call Close or block on a file on the failed disk.
func (n *Node) endAside(why string, args ...any) {
	said := make(chan struct{})
	// Stops when the logger returns. The stopping node waits for it, up to the log flush timeout.
	go func() {
		defer close(said)
		n.log.Error(why, args...)
	}()
	go n.end(said) // Stops when everything is closed; Close waits for it.
}

// logAside runs line, which logs one message, in the background. A blocked logger, such as one that
// writes to a full pipe, must not delay the caller's work for a shard or the cluster.
func (n *Node) logAside(line func()) { n.life.lines.Add(n.log, line) }

// aside returns a logger that writes every message in the background. It is meant for the
// components that the node is built on.
func (n *Node) aside() hclog.Logger { return n.life.lines.Logger(n.log) }

// ending records that the node is stopping, with its final state and error. Only the first call has
// an effect and returns true.
func (n *Node) ending(state State, err error) bool {
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	if n.life.closed != nil {
		return false
	}
	n.life.closed = make(chan struct{})
	n.life.err, n.life.state = err, state
	return true
}

// end ends the node's holds, calls and goroutines, and closes its resources. If the node stops by
// itself, the channel argument is closed once the reason has been logged.
func (n *Node) end(said <-chan struct{}) {
	<-n.life.opened
	n.endHolds(ErrLost)
	n.life.cancel(n.closedErr())
	if n.Err() != nil {
		n.markInTime() // Mark the directory before anyone learns of the failure and restarts the node.
		t := time.NewTimer(lastWords)
		select {
		case <-said:
		case <-t.C:
		}
		t.Stop()
		close(n.life.done)
	}
	n.life.closeErr = n.closeInTime()
	if n.Err() == nil {
		close(n.life.done)
	}
	close(n.life.closed)
}

// endHolds ends every ownership and session of this node locally, without contacting other nodes.
func (n *Node) endHolds(cause error) {
	cl := n.cluster.Load()
	if cl == nil {
		return
	}
	for _, g := range cl.groups {
		g.endHolds(cause)
	}
}

// Close stops the node immediately. Its holds end at once and its calls fail with [ErrClosed]. Use
// [Node.Shutdown] to stop gracefully.
//
// Close does not notify other nodes. Locks that the node held stay taken until their sessions
// expire, or until the node restarts in the same directory. A restart frees them only if the
// machine has not rebooted and the node's callbacks had returned.
//
// When Close returns, the ports and the directory are free, with two exceptions. If the Raft
// library is stuck on a failed log, the directory stays locked until the process exits. If the disk
// is stalled, Close returns an error after [Config.StallTimeout], and the directory stays locked
// until the disk recovers.
//
// Close is idempotent and may be called from any goroutine. That includes a callback of [Node.Own],
// which Close does not wait for.
func (n *Node) Close() error {
	if n.ending(StateClosed, nil) {
		n.end(nil)
	}
	n.life.mu.Lock()
	closed := n.life.closed
	n.life.mu.Unlock()
	<-closed
	return n.life.closeErr
}

// closeInTime closes all resources. If the disk stalls, it returns once the network is closed. The
// remaining work finishes when the disk recovers, or ends with the process.
func (n *Node) closeInTime() error {
	uses := func() time.Duration { return 0 } // age of the oldest disk operation in progress
	if n.disk.log != nil {
		uses = n.disk.log.Uses().Watch()
	}
	done := make(chan error, 1)
	// Stops when everything is closed. This function waits for it unless the disk stalls.
	go func() { done <- n.closeAll() }()
	t := time.NewTicker(n.c.StallTimeout / stallLooks)
	defer t.Stop()
	watch := newStallWatch(n.c.StallTimeout)
	for {
		select {
		case err := <-done:
			return err
		case <-t.C:
		}
		if watch.look(time.Now(), max(n.diskWaits(), uses())) {
			return errors.Join(fmt.Errorf("%w: Config.Dir = %q is in use until it goes on, or the process ends", errStalled, n.c.Dir), n.net.close())
		}
	}
}

// closeAll closes all open resources, each before those that it depends on, and joins the errors.
func (n *Node) closeAll() error {
	var errs []error
	var raftErr error
	add := func(what string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("close %s: %w", what, err))
		}
	}
	if n.net.server != nil {
		add("rpc server", n.net.server.Close())
	}
	for _, c := range []*rpc.Client{n.net.client, n.net.waits} {
		if c != nil {
			add("rpc client", c.Close())
		}
	}
	n.life.tasks.close()
	n.life.calls.close()
	n.endHolds(ErrLost) // A claim in flight may have started an ownership in the meantime.
	if n.disk.host != nil {
		raftErr = n.disk.host.Close()
		add("raft", raftErr)
	}
	add("network", n.net.close())
	if n.disk.host != nil {
		n.disk.host.Wait()
	}
	// If the log was lost, a dragonboat worker may still be using the database.
	if n.disk.db != nil && !errors.Is(raftErr, raft.ErrLogLost) {
		add("state", n.disk.log.Close(n.disk.db.Close))
	}
	if n.disk.detach != nil {
		n.disk.detach()
	}
	n.life.lines.Wait()
	if n.home != nil {
		// If the log was lost, the database is still open. Keep the directory locked, so that
		// another Open is told to wait for this process to exit.
		if !errors.Is(raftErr, raft.ErrLogLost) {
			add("directory", n.leaveHome())
		}
	}
	add("clock", n.env.Clock.Close())
	return errors.Join(errs...)
}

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

// A Node is one process's part in a cluster. It is made by Open and safe for concurrent use. The library never ends or
// blocks its process: a node that cannot go on is Failed, which Done and Err tell.
type Node struct {
	c    Config
	env  *env.Env
	log  hclog.Logger
	me   owner.ID // this node and start
	home *home
	life lifetime
	net  network
	disk diskState

	cluster  atomic.Pointer[cluster] // nil until the node belongs to one
	founded  chan struct{}           // closed when cluster is set
	founding founding
	owning   owning
	leading  leading
	renewer  *renewer
	stats    counters
	attempt  atomic.Uint64 // counts attempts to propose; starts at random
}

// lifetime is how a node ends.
type lifetime struct {
	ctx    context.Context // the root: ends when the node closes or fails
	cancel context.CancelCauseFunc
	tasks  tasks
	calls  *gate
	done   chan struct{} // closed when the node has failed or is closed
	opened chan struct{} // closed when Open is through: what it opened can be closed

	retired atomic.Bool     // it shuts down, and its sessions are being ended
	lines   logbridge.Lines // on their way to the logger: see logAside

	mu       sync.Mutex    // guards the fields below
	err      error         // why it ended; nil for Close and Shutdown
	state    State         // rises
	closed   chan struct{} // non-nil once the end has begun; closed when it is through
	closeErr error         // set before closed is closed
}

func (l *lifetime) init() {
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.calls = newGate()
	l.done, l.opened = make(chan struct{}), make(chan struct{})
}

// network is how a node reaches others.
type network struct {
	transport transport.Transport
	gossip    *membership.Membership
	server    *rpc.Server
	client    *rpc.Client
	waits     *rpc.Client // for questions whose answers take their time: thousands of them hold up no other call
	known     *addresses
	large     *semaphore.Weighted // bytes of large entries that are on their way to other replicas: see awaitRoom
	entries   atomic.Int32        // of all shards that this node owns, on their way to the other replicas
	nonce     uint64              // tells this process from one in a copy of the directory
	opened    time.Duration       // when, since boot
	drains    drains              // what others are told of Drain

	once   sync.Once // sets closed
	closed error
}

// close ends gossip and frees the ports. It may be called again.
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
	detach  func()      // from the Raft library's log
	stalled atomic.Bool // the disk hangs: see watchDisk
	low     atomic.Bool // it is nearly full: see watchSpace

	arrivals arrivals // see noRoom
}

// Open starts a node in c.Dir. It returns once the directory is locked and the ports are open, and does not wait for a cluster: founding,
// joining and elections go on in the background, see Ready. Only at a new address it asks first, for up to 500 ms, whether the node still runs at its old one.
// ctx bounds the opening only, and not what a hanging disk takes. The error joins everything
// that is wrong with c, each an ErrInvalid; or is ErrDirLocked, or says what the disk or network refused.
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
		err = n.Err() // it may have failed meanwhile
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open node: %w", c.mendDisk(err)), n.Close())
	}
	n.life.tasks.spawn(n.live)
	n.life.tasks.spawn(func() { n.checkAdvertised(n.life.ctx) }) // stops when looked up, or when the node ends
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

// maxFormat is the newest cluster format version that this binary speaks.
func (n *Node) maxFormat() uint32 {
	if n.env.MaxFormat != 0 {
		return n.env.MaxFormat
	}
	return fsm.Version
}

// ID is the node's UUID, made when its directory was empty. It is the node's identity for ever.
func (n *Node) ID() string { return n.me.Node }

// Name is Config.Name.
func (n *Node) Name() string { return n.c.Name }

// Addr is the host:port that peers reach the node at, with the real port after ":0".
func (n *Node) Addr() string { return n.net.transport.Addr() }

// Done is closed when the node has stopped, failed or was removed. Err says which.
func (n *Node) Done() <-chan struct{} { return n.life.done }

// Err is nil while the node runs and after Close or Shutdown; else it says why the node cannot go on.
func (n *Node) Err() error {
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	return n.life.err
}

// Healthy is for liveness probes: it is non-nil only when the node has failed or was removed, never for a lost quorum, which a
// restart would not mend.
func (n *Node) Healthy() error { return n.Err() }

// fail ends the node because it cannot go on: its holds are lost, its calls end, what it uses is closed. The process lives. It does not block.
func (n *Node) fail(err error) {
	err = n.c.mendDisk(err)
	if n.ending(StateFailed, err) {
		n.endAside("node failed", "node", n.me.Node, "err", err)
	}
}

// lastWords is how long a node that ends by itself waits for the log to say why, before anybody hears of it and may end the process.
const lastWords = time.Second

// endAside ends the node and logs why, in the background: the caller may hold locks of the database, and the logger may hang, with its file on the disk that has
// failed, or call Close.
func (n *Node) endAside(why string, args ...any) {
	said := make(chan struct{})
	go func() { // stops when the logger returns; end waits for it, up to lastWords
		defer close(said)
		n.log.Error(why, args...)
	}()
	go n.end(said) // stops when all is closed; Close waits for it
}

// logAside runs line, which logs one, in the background: a logger that hangs, as one does whose pipe is full, must not hold up what the caller does next for a
// shard or the cluster.
func (n *Node) logAside(line func()) { n.life.lines.Add(n.log, line) }

// aside is the logger for what the node is built on, all of whose lines are logged aside.
func (n *Node) aside() hclog.Logger { return n.life.lines.Logger(n.log) }

// ending notes the end of the node, the first time it is called.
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

// end ends what is held, the calls and the goroutines, and closes what the node uses. said is closed when the log says why the node ends, if it does so by itself.
func (n *Node) end(said <-chan struct{}) {
	<-n.life.opened
	n.endHolds(ErrLost)
	n.life.cancel(n.closedErr())
	if n.Err() != nil {
		n.markInTime() // before anybody hears of the failure, and starts the node again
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

// endHolds ends every ownership and session of this node, by local knowledge alone.
func (n *Node) endHolds(cause error) {
	cl := n.cluster.Load()
	if cl == nil {
		return
	}
	for _, g := range cl.groups {
		g.endHolds(cause)
	}
}

// Close stops the node now: its holds end at once, its calls end with ErrClosed, its ports and directory are free when it returns
// (the directory only when the process ends, if the Raft library was stuck in a log that failed; or, if the disk hangs, when that goes on: then it returns an error
// after Config.StallTimeout).
// It tells nobody; locks it held stay taken until their sessions time out or the node restarts in its directory, on the same boot of its machine and after
// its callbacks had returned. Shutdown is the graceful way. Close is idempotent and may be called from any goroutine, also from a callback of Own, which it does
// not wait for.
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

// closeInTime is closeAll. If the disk hangs it returns when the network is closed: the rest goes on when the disk does, or ends with the process.
func (n *Node) closeInTime() error {
	uses := func() time.Duration { return 0 } // for how long the oldest one is under way
	if n.disk.log != nil {
		uses = n.disk.log.Uses().Watch()
	}
	done := make(chan error, 1)
	go func() { done <- n.closeAll() }() // stops when all is closed; closeInTime waits for it unless the disk hangs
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

// closeAll closes what is open, in the order of use, and joins what goes wrong.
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
	n.endHolds(ErrLost) // a claim that was under way may have begun an ownership meanwhile
	if n.disk.host != nil {
		raftErr = n.disk.host.Close()
		add("raft", raftErr)
	}
	add("network", n.net.close())
	if n.disk.host != nil {
		n.disk.host.Wait()
	}
	if n.disk.db != nil && !errors.Is(raftErr, raft.ErrLogLost) { // else a worker of the Raft library may use it still
		add("state", n.disk.log.Close(n.disk.db.Close))
	}
	if n.disk.detach != nil {
		n.disk.detach()
	}
	n.life.lines.Wait()
	if n.home != nil {
		if !errors.Is(raftErr, raft.ErrLogLost) { // else the database in it is open still: who opens it now is told to wait for this process's end
			add("directory", n.leaveHome())
		}
	}
	add("clock", n.env.Clock.Close())
	return errors.Join(errs...)
}

package raftnet

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftio"

	"github.com/oarlock/oarlock/node/internal/raft/registry"
	"github.com/oarlock/oarlock/transport"
)

// ErrClosed says that the transport is closed.
var ErrClosed = errors.New("raftnet: closed")

// Timings of the protocol. Those that decide how soon messages flow again are far below an election
// timeout.
const (
	helloTimeout = 5 * time.Second         // for a peer that connected to introduce itself
	dialTimeout  = 1500 * time.Millisecond // to connect and be welcomed
	// firstDial is how long GetConnection waits for the first dial, so that the first messages are
	// not lost.
	firstDial      = 250 * time.Millisecond
	redialMin      = 20 * time.Millisecond
	redialMax      = 500 * time.Millisecond
	heartbeatDelay = time.Millisecond       // how long a heartbeat waits for others
	stallLimit     = time.Second            // a message write without progress
	watchEvery     = 500 * time.Millisecond // between checks of the peer's address and silence
	pingEvery      = time.Second
	silenceLimit   = 3 * time.Second  // no pong: the peer is gone
	idleLimit      = 10 * time.Second // no frame, not even a ping: the sender is gone
	chunkStall     = 30 * time.Second // a chunk write without progress; allows for a slow disk
	ackTimeout     = 2 * time.Minute  // for a chunk's ack; the last is checked and synced first
	chunkIdle      = 15 * time.Minute // between chunks: a snapshot in the making may pause
)

// A Net is dragonboat's transport between Start and Close. It is safe for concurrent use.
type Net struct {
	f          *Factory
	deployment uint64 // dragonboat ignores messages with another deployment ID
	messages   raftio.MessageHandler
	chunks     raftio.ChunkHandler
	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	running    sync.WaitGroup // every goroutine of ours; Add only under mu and before closed
	held       heldAcks       // incoming

	mu      sync.Mutex // guards the fields below
	started bool
	closed  bool
	open    map[net.Conn]struct{} // both ways; Close closes them
	reached map[string][]*conn    // established conns by node, the oldest first
	redial  chan struct{}         // see nextAnnouncement; may be nil
}

var _ raftio.ITransport = (*Net)(nil)

func newNet(f *Factory, deployment uint64, messages raftio.MessageHandler, chunks raftio.ChunkHandler) *Net {
	ctx, cancel := context.WithCancel(context.Background())
	return &Net{
		f: f, deployment: deployment, messages: messages, chunks: chunks, ctx: ctx, cancel: cancel,
		held: heldAcks{durable: f.c.Durable, incoming: true},
		open: map[net.Conn]struct{}{}, reached: map[string][]*conn{},
	}
}

// Name names the transport in dragonboat's log.
func (n *Net) Name() string { return "oarlock" }

// Start begins to accept connections. It is idempotent, and returns ErrClosed after Close.
func (n *Net) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return ErrClosed
	}
	if n.started {
		return nil
	}
	n.started = true
	for _, p := range []transport.Proto{transport.Raft, transport.Snapshot} {
		n.f.loops.Add(1)
		n.running.Go(func() { // stops at Close; Close waits for it
			defer n.f.loops.Done()
			n.accept(p)
		})
	}
	return nil
}

// Close closes all connections, and returns when no goroutine of the Net is left and no handler is
// running or will be called. It blocks no longer than a handler does. It is idempotent and may be
// called without Start. Close leaves the transport open, but a transport that is not a
// transport.ContextAccepter must be closed first.
func (n *Net) Close() error {
	n.cancel()
	n.mu.Lock()
	n.closed = true
	for c := range n.open {
		c.Close()
	}
	n.mu.Unlock()
	n.running.Wait()
	n.f.c.Closed()
	return nil
}

// GetConnection returns a connection to the target's node, which redials by itself until it is
// closed or ctx ends. It waits briefly for the first dial. An unreachable target is not an
// error; the only error is ErrClosed.
func (n *Net) GetConnection(ctx context.Context, target string) (raftio.IConnection, error) {
	c := newConn(ctx, n, registry.Node(target))
	if !n.goRun(c.run) { // stops when c is closed, ctx ends, or at Close
		c.cancel()
		return nil, ErrClosed
	}
	select {
	case <-c.tried:
	case <-time.After(n.f.c.allow(firstDial)):
	case <-c.ctx.Done():
	}
	return c, nil
}

// GetSnapshotConnection connects to the target's node for one snapshot. It blocks for one dial, or
// until ctx ends, and returns why it failed.
func (n *Net) GetSnapshotConnection(ctx context.Context, target string) (raftio.ISnapshotConnection, error) {
	c, _, err := n.dial(ctx, transport.Snapshot, registry.Node(target))
	if err != nil {
		n.f.c.Tried(target)
		return nil, err
	}
	s := &snapshotConn{n: n, target: target, peer: registry.Node(target), nc: c}
	s.stop = context.AfterFunc(ctx, func() { c.Close() })
	return s, nil
}

// accept serves what connects until the Net or the transport is closed.
func (n *Net) accept(p transport.Proto) {
	for {
		c, err := transport.AcceptContext(n.ctx, n.f.c.Transport, p)
		switch {
		case n.ctx.Err() != nil, errors.Is(err, net.ErrClosed):
			if err == nil {
				c.Close()
			}
			return
		case err != nil:
			n.f.lines.warn(n.f.c.Logger, "cannot accept connections", "proto", p.String(), "err", err)
			pause(n.ctx, redialMin) // avoid a busy loop, whatever the error is
		case !n.serve(c, p):
			c.Close()
		}
	}
}

// goRun runs f in a goroutine that Close waits for. It returns false if the Net is closed.
func (n *Net) goRun(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.running.Go(f) // the caller says when it stops
	return true
}

// track registers c to be closed by Close. It returns false if the Net is already closed, and the
// caller must then close c.
func (n *Net) track(c net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.open[c] = struct{}{}
	return true
}

// setEstablished records whether c has a socket to its node.
func (n *Net) setEstablished(c *conn, established bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	conns := slices.DeleteFunc(n.reached[c.target], func(x *conn) bool { return x == c })
	if established {
		conns = append(conns, c)
	}
	n.reached[c.target] = conns
	if len(conns) == 0 {
		delete(n.reached, c.target)
	}
}

// connTo returns the oldest established conn to the node, or nil.
func (n *Net) connTo(node string) *conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	if conns := n.reached[node]; len(conns) > 0 {
		return conns[0]
	}
	return nil
}

// drop closes c and forgets it.
func (n *Net) drop(c net.Conn) {
	n.mu.Lock()
	delete(n.open, c)
	n.mu.Unlock()
	c.Close()
}

package secure

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/internal/limit"
)

// packetQueue is how many opened packets wait for the reader of Packets.
const packetQueue = 1024

// A Transport is a transport.Transport that authenticates and encrypts all traffic. It is safe for
// concurrent use.
type Transport struct {
	inner          transport.TLSCarrier
	credentials    *credentials
	allowPlaintext bool
	self           identity
	log            hclog.Logger

	accepts  map[transport.Proto]chan net.Conn
	packets  chan transport.Packet
	pending  limit.Pending // accepted connections in their handshake
	sessions sessions
	lines    limit.Lines
	count    counters

	ctx    context.Context // ends when Close begins
	cancel context.CancelFunc
	tasks  tasks
	close  func() error
}

var (
	_ transport.Transport       = (*Transport)(nil)
	_ transport.ContextAccepter = (*Transport)(nil)
)

type counters struct{ refused, failedHandshakes, refusedPackets, droppedPackets atomic.Uint64 }

// New secures inner, which must be a transport.TLSCarrier with an address that peers can reach. On
// success the Transport owns inner: nothing else may use it, and Close closes it. The error wraps
// transport.ErrInvalid, and names every problem of c or the certificate file that cannot be used.
func New(inner transport.Transport, c Config) (*Transport, error) {
	carrier, ok := inner.(transport.TLSCarrier)
	if !ok {
		return nil, fmt.Errorf("%w: a %T cannot carry TLS", transport.ErrInvalid, inner)
	}
	if err := errors.Join(c.check(), checkAddr(inner.Addr())); err != nil {
		return nil, err
	}
	carrier.CarryTLS() // early, so that a peer that is already dialling waits and is not refused
	cr, err := newCredentials(c, inner.Addr())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	t := &Transport{
		inner:          carrier,
		credentials:    cr,
		allowPlaintext: c.AllowPlaintext,
		self:           identity{boot: [16]byte(random(16)), addr: inner.Addr()},
		log:            c.Logger,
		accepts:        make(map[transport.Proto]chan net.Conn),
		packets:        make(chan transport.Packet, packetQueue),
	}
	if t.log == nil {
		t.log = hclog.NewNullLogger()
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.close = sync.OnceValue(t.closeOnce)
	for _, p := range transport.Protos() {
		t.accepts[p] = make(chan net.Conn, transport.Backlog)
	}
	t.start()
	return t, nil
}

// checkAddr refuses an address that peers cannot send their answers to.
func checkAddr(addr string) error {
	if a, err := netip.ParseAddrPort(addr); len(addr) > maxAddr || err == nil && a.Addr().IsUnspecified() {
		return fmt.Errorf("%w: peers cannot reach the address %.80q: set Advertise", transport.ErrInvalid, addr)
	}
	return nil
}

// start starts the goroutines that run until Close.
func (t *Transport) start() {
	t.tasks.run(func() { t.acceptLoop(transport.TLS, t.admit) })
	for _, p := range transport.Protos() {
		t.tasks.run(func() { t.acceptLoop(p, func(c net.Conn) { t.admitPlaintext(c, p) }) })
	}
	t.tasks.run(t.packetLoop)
	if r := t.credentials.reloader; r != nil {
		t.tasks.run(func() { r.watch(t.ctx, t.log) })
	}
}

// Addr returns the address of the wrapped transport.
func (t *Transport) Addr() string { return t.self.addr }

// Accept waits for the next authenticated connection of protocol p. It returns net.ErrClosed after
// Close.
func (t *Transport) Accept(p transport.Proto) (net.Conn, error) {
	return t.AcceptContext(context.Background(), p)
}

// AcceptContext is like Accept, but gives up with an error that wraps that of ctx.
func (t *Transport) AcceptContext(ctx context.Context, p transport.Proto) (net.Conn, error) {
	queue, known := t.accepts[p]
	if !known {
		return nil, fmt.Errorf("secure: accept: unknown protocol %d", p)
	}
	if t.ctx.Err() != nil {
		return nil, t.errClosed("accept")
	}
	select {
	case <-t.ctx.Done():
		return nil, t.errClosed("accept")
	case <-ctx.Done():
		return nil, fmt.Errorf("secure: accept at %s: %w", t.Addr(), ctx.Err())
	case c := <-queue:
		return c, nil
	}
}

// Stats returns the counters, including those of the wrapped transport. It does not block.
func (t *Transport) Stats() transport.Stats {
	var s transport.Stats
	if inner, ok := t.inner.(interface{ Stats() transport.Stats }); ok {
		s = inner.Stats()
	}
	s.Refused += t.count.refused.Load()
	s.FailedHandshakes += t.count.failedHandshakes.Load()
	s.RefusedPackets += t.count.refusedPackets.Load()
	s.DroppedPackets += t.count.droppedPackets.Load()
	return s
}

// Close closes the wrapped transport and with it all connections, and waits for the goroutines of
// t. It is idempotent.
func (t *Transport) Close() error { return t.close() }

func (t *Transport) closeOnce() error {
	t.cancel()
	err := t.inner.Close()
	t.tasks.stop()
	close(t.packets)
	return err
}

func (t *Transport) errClosed(op string) error {
	return fmt.Errorf("secure: %s at %s: %w", op, t.Addr(), net.ErrClosed)
}

// tasks are the goroutines that Close waits for.
type tasks struct {
	mu      sync.Mutex // guards stopped, and orders wg.Go before wg.Wait
	stopped bool
	wg      sync.WaitGroup
}

// run starts f, unless stop was called. f must return soon after the transport's context ends.
func (ts *tasks) run(f func()) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if !ts.stopped {
		ts.wg.Go(f)
	}
}

func (ts *tasks) stop() {
	ts.mu.Lock()
	ts.stopped = true
	ts.mu.Unlock()
	ts.wg.Wait()
}

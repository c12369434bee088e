package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

const (
	packetQueue = 1024 // datagrams that wait for the reader of Packets
	udpBuffer   = 2 << 20
)

// TCP is the socket Transport: one TCP port and the UDP port with the same number. Listen creates
// it. Close closes it and every connection that it accepted or dialled. It is safe for concurrent
// use.
type TCP struct {
	config   Config
	log      hclog.Logger
	addr     string
	listener net.Listener
	udp      udpSocket
	accepts  map[Proto]chan net.Conn
	pending  limit.Pending // connections whose header is awaited
	refusals limit.Lines
	conns    connSet
	stats    counters
	ctx      context.Context // ends when Close begins
	cancel   context.CancelFunc
	wg       sync.WaitGroup // the loops, and one goroutine for each pending connection
	closed   chan struct{}  // closed when Close is done
	closing  atomic.Bool

	carriesTLS atomic.Bool // see CarryTLS
}

var _ Transport = (*TCP)(nil)

// counters are the live form of Stats.
type counters struct{ refused, acceptErrors, dropped atomic.Uint64 }

// Listen opens the TCP listener and the UDP socket for c.Bind and starts serving them. It returns
// ErrInvalid with every problem in c, or the wrapped system error if either socket cannot be bound.
// It does not wait for peers. The caller must close the result.
func Listen(c Config) (*TCP, error) {
	c, err := c.withDefaults()
	if err != nil {
		return nil, err
	}
	listener, udp, err := bind(c.Bind)
	if err != nil {
		return nil, fmt.Errorf("transport: listen at %s: %w", c.Bind, err)
	}
	t := newTCP(c, listener)
	t.udp.conn = udp
	// Stops when the listener is closed; Close waits for it.
	t.wg.Go(t.acceptLoop)
	// Stops when the UDP socket is closed; Close waits for it.
	t.wg.Go(t.packetLoop)
	return t, nil
}

func newTCP(c Config, listener net.Listener) *TCP {
	t := &TCP{
		config:   c,
		log:      c.Logger,
		addr:     c.advertiseAddr(listener.Addr()),
		listener: listener,
		accepts:  make(map[Proto]chan net.Conn),
		udp:      udpSocket{packets: make(chan Packet, packetQueue), dns: dnsCache{lookup: lookupFrom(listener.Addr())}},
		conns:    connSet{open: make(map[*trackedConn]struct{})},
		closed:   make(chan struct{}),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	for _, p := range append(Protos(), TLS) {
		t.accepts[p] = make(chan net.Conn, Backlog)
	}
	return t
}

// Addr returns the address at which peers reach this transport: Config.Advertise, or else the bound
// address, with the actual port in place of port 0.
func (t *TCP) Addr() string { return t.addr }

// Stats returns the transport's counters. It does not block, and works after Close too.
func (t *TCP) Stats() Stats {
	return Stats{
		Refused:        t.stats.refused.Load(),
		AcceptErrors:   t.stats.acceptErrors.Load(),
		DroppedPackets: t.stats.dropped.Load(),
	}
}

// Accept waits for the next connection of protocol p, whose header has been read and checked. Close
// ends the wait with net.ErrClosed, which is the only error for a known protocol. New connections
// are closed while Backlog connections are waiting to be accepted.
func (t *TCP) Accept(p Proto) (net.Conn, error) {
	return t.AcceptContext(context.Background(), p)
}

// AcceptContext is like Accept, but returns an error that wraps ctx's error when ctx ends. No
// connection is lost in that case.
func (t *TCP) AcceptContext(ctx context.Context, p Proto) (net.Conn, error) {
	queue, known := t.accepts[p]
	if !known {
		return nil, fmt.Errorf("%w: accept %d", errProto, p)
	}
	if t.ctx.Err() != nil {
		return nil, t.errClosed("accept")
	}
	select {
	case <-t.ctx.Done():
		return nil, t.errClosed("accept")
	case <-ctx.Done():
		return nil, fmt.Errorf("transport: accept at %s: %w", t.addr, ctx.Err())
	case c := <-queue:
		return c, nil
	}
}

// Close closes the listener, the UDP socket and every connection accepted or dialled through t. It
// ends all calls with net.ErrClosed and waits for the transport's goroutines. The address is free
// when Close returns. Close is idempotent, and every call returns only once everything is closed.
func (t *TCP) Close() error {
	if t.closing.Swap(true) {
		<-t.closed
		return nil
	}
	defer close(t.closed)
	t.cancel()
	err := t.listener.Close()
	if t.udp.conn != nil {
		err = errors.Join(err, t.udp.conn.Close())
	}
	t.conns.closeAll()
	t.wg.Wait()
	close(t.udp.packets)
	return err
}

func (t *TCP) errClosed(op string) error {
	return fmt.Errorf("transport: %s at %s: %w", op, t.addr, net.ErrClosed)
}

package rpc

import (
	"context"

	"fmt"
	"net"
	"sync"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// A Client makes calls over one connection per address, which it dials on demand and closes when
// idle. It is safe for concurrent use. Create it with NewClient and release it with Close.
type Client struct {
	transport transport.Transport
	opts      Options
	ctx       context.Context // ends when Close begins; bounds the dials
	cancel    context.CancelFunc
	calls     sync.Pool // of *call
	wg        sync.WaitGroup

	mu     sync.RWMutex     // guards the fields below
	peers  map[string]*peer // by address
	closed bool
}

// NewClient returns a client that dials through t. It opens no connection yet. Close the client
// before closing t.
func NewClient(t transport.Transport, o *Options) *Client {
	c := &Client{transport: t, opts: o.withDefaults(), peers: make(map[string]*peer)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.calls.New = func() any { return &call{response: make(chan response, 1)} }
	return c
}

// Call sends a request to the handler at addr, and waits until the answer arrives, ctx ends or the
// connection breaks. It never sends a request twice. It does not retain body, and the caller owns
// the answer.
//
// A *RemoteError is the handler's error. ErrNotSent means that the handler has not run and will
// not, and ErrInterrupted that it may have run. Both wrap the reason, such as ctx.Err() or, after
// Close, net.ErrClosed.
func (c *Client) Call(ctx context.Context, addr string, method uint16, body []byte) ([]byte, error) {
	if len(body) > c.opts.MaxBody {
		return nil, notSent(addr, fmt.Errorf("%w: a body of %d bytes, at most %d", transport.ErrFrameTooLarge, len(body), c.opts.MaxBody))
	}
	m := message{kind: kindRequest, code: method, body: body}
	for range 2 { // a connection that ended just now, as idle or broken, is replaced once
		if err := ctx.Err(); err != nil {
			return nil, notSent(addr, err)
		}
		conn, err := c.connection(ctx, addr)
		if err == nil {
			err = m.setTimeout(ctx)
		}
		if err != nil {
			return nil, notSent(addr, err)
		}
		if b, err := conn.call(ctx, m); err != errRetired {
			return b, err
		}
	}
	return nil, notSent(addr, errRetired)
}

// setTimeout sets the message's timeout to the time that ctx has left, or fails if none is left.
func (m *message) setTimeout(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if deadline, ok := ctx.Deadline(); ok {
		m.timeout = time.Until(deadline)
		if m.timeout <= 0 {
			return context.DeadlineExceeded
		}
	}
	return nil
}

// Close breaks all connections and waits for the client's goroutines; calls in flight end with an
// error that wraps net.ErrClosed. It does not close the transport. It is idempotent.
func (c *Client) Close() error {
	c.cancel()
	c.mu.Lock()
	c.closed = true
	var conns []*framedConn
	for _, p := range c.peers {
		if p.conn != nil {
			conns = append(conns, p.conn.framed)
		}
	}
	c.mu.Unlock()
	for _, fc := range conns {
		fc.close(net.ErrClosed)
	}
	c.wg.Wait()
	return nil
}

func notSent(addr string, err error) error {
	return fmt.Errorf("%w: call to %s: %w", ErrNotSent, addr, err)
}

func interrupted(addr string, err error) error {
	return fmt.Errorf("%w: call to %s: %w", ErrInterrupted, addr, err)
}

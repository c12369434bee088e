package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
)

// Dial connects to addr, and writes the header that names protocol p. It blocks until that is done, ctx
// ends (the error wraps ctx's error), the peer refuses, or t is closed (net.ErrClosed). The caller must
// close the connection.
//
// Success means that the header was sent, not that the peer has read it. A peer that does not
// accept p closes the connection. If addr has a host name and the name server is slow or
// unreachable, Dial tries the last known address first.
func (t *TCP) Dial(ctx context.Context, p Proto, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	c, err := t.dial(ctx, p, addr)
	switch {
	case err == nil:
		return c, nil
	case t.ctx.Err() != nil:
		return nil, t.errClosed("dial")
	case ctx.Err() != nil && !errors.Is(err, ctx.Err()):
		err = errors.Join(err, ctx.Err())
	}
	return nil, fmt.Errorf("transport: dial %v at %s: %w", p, addr, err)
}

func (t *TCP) dial(ctx context.Context, p Proto, addr string) (net.Conn, error) {
	raw, err := t.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	c, err := t.conns.add(raw)
	if err != nil {
		return nil, err
	}
	if p == TLS {
		return c, nil
	}
	// The header fits into the empty buffer of a new socket, so the write does not block.
	if _, err := c.Write(appendHeader(nil, p)); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// connect connects to addr. It first tries the name's last known address if the name server is
// failing, or is so slow that most dials would time out.
func (t *TCP) connect(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive()}
	if to, ok := t.udp.dns.fallbackAddr(t.ctx, addr); ok {
		if c, err := d.DialContext(ctx, "tcp", to.String()); err == nil {
			return c, nil
		}
	}
	return d.DialContext(ctx, "tcp", addr)
}

package transport

import (
	"context"
	"net"
)

// A ContextAccepter is a Transport whose wait for a connection can be canceled without closing the
// transport. All transports in this module implement it.
type ContextAccepter interface {
	AcceptContext(ctx context.Context, p Proto) (net.Conn, error)
}

// AcceptContext waits for the next connection of protocol p on t. If ctx ends first, the error
// wraps ctx's error. This lets the user of one protocol stop before the transport does. If t is not
// a ContextAccepter, only closing t ends the wait.
func AcceptContext(ctx context.Context, t Transport, p Proto) (net.Conn, error) {
	if c, ok := t.(ContextAccepter); ok {
		return c.AcceptContext(ctx, p)
	}
	return t.Accept(p)
}

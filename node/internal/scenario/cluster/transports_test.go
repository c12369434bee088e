//go:build integration

package cluster_test

import (
	"context"
	"net"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/transport"
)

// wrapTransport makes a node use the result of wrap instead of its transport. advertise is Config.Advertise.
func wrapTransport(e *env.Env, wrap func(inner transport.Transport, advertise string) transport.Transport) {
	listen := e.Listen
	e.Listen = func(bind, advertise string, log hclog.Logger) (transport.Transport, error) {
		inner, err := listen(bind, advertise, log)
		if err != nil {
			return nil, err
		}
		return wrappedTransport{wrap(inner, advertise), inner}, nil
	}
}

// A wrappedTransport keeps the method AcceptContext, which a wrapper loses when it embeds transport.Transport.
// A node could not stop without that method.
type wrappedTransport struct {
	transport.Transport
	inner transport.Transport
}

func (t wrappedTransport) AcceptContext(ctx context.Context, p transport.Proto) (net.Conn, error) {
	return transport.AcceptContext(ctx, t.inner, p)
}

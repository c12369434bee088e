package inflight

import (
	"context"
	"errors"
	"net"
	"net/http"
)

// serverContexts are the contexts that the program has given to a connection.
type serverContexts struct {
	base context.Context // from http.Server.BaseContext
	conn context.Context // from http.Server.ConnContext
}

type serverContextsKey struct{}

// RecordContexts wraps the ConnContext of a server, for BaseContext and InputEnded.
func RecordContexts(server *http.Server) {
	derive := server.ConnContext
	server.ConnContext = func(base context.Context, c net.Conn) context.Context {
		conn := base
		if derive != nil {
			conn = derive(base, c)
		}
		return context.WithValue(conn, serverContextsKey{}, serverContexts{base: base, conn: conn})
	}
}

// BaseContext returns the context that all connections of a request's listener share. If the program
// has replaced ConnContext after RecordContexts, only the request's own context shows the end of that context.
func BaseContext(request context.Context) context.Context {
	if recorded, ok := request.Value(serverContextsKey{}).(serverContexts); ok {
		return recorded.base
	}
	if server, ok := request.Value(http.ServerContextKey).(*http.Server); ok && server.BaseContext != nil {
		return request
	}
	return context.Background()
}

// InputEnded reports whether the context of r has ended only because an HTTP/1 server has read to the end
// of the connection. The client may have sent a complete request, and may still wait for the response.
func InputEnded(r *http.Request) bool {
	ctx := r.Context()
	if r.ProtoMajor != 1 || !errors.Is(context.Cause(ctx), context.Canceled) {
		return false
	}
	recorded, ok := ctx.Value(serverContextsKey{}).(serverContexts)
	if !ok || recorded.conn.Err() != nil {
		return false
	}
	q := outermost(ctx) // Middleware cannot cancel this request.
	return q != nil && q.ctx.Err() != nil
}

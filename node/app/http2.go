package app

import (
	"net"
	"net/http"
)

// prepareHTTP2 lets Serve and ServeTLS start in either order. A server sets HTTP/2 up only once, in the
// first of these calls. If that were Serve for the cluster port, ServeTLS would offer HTTP/2 to clients
// without being able to speak it.
func prepareHTTP2(server *http.Server) {
	given := server.TLSConfig
	if given == nil {
		return // Serve sets HTTP/2 up too.
	}
	server.TLSConfig = given.Clone()              // The server adds its protocols, and others may share the original.
	_ = server.ServeTLS(closedListener{}, "", "") // The real call reports any mistake in the settings.
	server.TLSConfig = given
}

type closedListener struct{}

func (closedListener) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (closedListener) Close() error              { return nil }
func (closedListener) Addr() net.Addr            { return &net.TCPAddr{} }

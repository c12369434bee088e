package app

import (
	"fmt"
	"net"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// serveClients begins to serve --http, and returns its scheme.
func (w *work) serveClients() (scheme string) {
	if w.server.TLSConfig == nil {
		w.serving.Go(func() { w.instance.Serve(w.server, w.listener) }) // Stops in finishRequests.
		return "http"
	}
	w.server.TLSConfig = w.server.TLSConfig.Clone() // The server adds its protocols.
	l := &watchedListener{Listener: w.listener}
	w.serving.Go(func() { // Stops in finishRequests.
		defer l.used.Fire()
		err := w.server.ServeTLS(l, "", "")
		if !w.instance.Stopping() {
			w.instance.Fail(fmt.Errorf("serve HTTPS at %v with the certificates of Server.TLSConfig: %w", l.Addr(), err))
		}
	})
	// A server sets HTTP/2 up only once. If Serve came first for the cluster port, it would leave it off.
	<-l.used.Done()
	return "https"
}

// A watchedListener reports its first Accept.
type watchedListener struct {
	net.Listener
	used syncx.Signal
}

func (l *watchedListener) Accept() (net.Conn, error) {
	l.used.Fire()
	return l.Listener.Accept()
}

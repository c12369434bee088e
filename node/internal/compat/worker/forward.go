package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
)

// listenHTTP opens the address in the "http" tag, if there is one, and fills in its port.
func listenHTTP(c node.Config) (l net.Listener, err error) {
	if addr := c.Tags["http"]; addr != "" {
		l, err = net.Listen("tcp", addr)
		if err == nil {
			c.Tags["http"] = l.Addr().String()
		}
	}
	return l, err
}

// serveHTTP serves a handler through Forward, with the path as the key. The response has the
// owner's name, how often the handler has run there, the client's address and the request's body.
func serveHTTP(l net.Listener, n *node.Node, name string) {
	var runs atomic.Int64
	h := n.Forward(func(r *http.Request) string { return r.URL.Path }, nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if v := r.Header.Get("Set-Owner"); v != "" {
			w.Header().Set("Oarlock-Owner", v)
		}
		_, _ = fmt.Fprintln(w, name, runs.Add(1), r.RemoteAddr, string(body))
	}))
	_ = (&http.Server{Handler: h, ReadHeaderTimeout: time.Minute}).Serve(l)
}

//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
)

// serve runs one instance of the service "orders" until ctx ends. Copy this for a server.
func serve(ctx context.Context, n *node.Node, l net.Listener, ttl, linger time.Duration) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(5 * time.Millisecond) // This stands for the work.
		_, _ = io.WriteString(w, n.Name())
	})
	mux.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("/discovery/", http.StripPrefix("/discovery", discovery.Handler(n)))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(l) }() // stops at Shutdown; if it fails, so does the health check

	// Register returns once the instance is delisted and clients have had time to notice.
	addr := l.Addr().String()
	err := discovery.Register(ctx, n, discovery.Service{Name: "orders", Addr: addr}, &discovery.RegisterOptions{
		TTL:      ttl,
		Linger:   linger,
		Check:    discovery.HTTPCheck("http://"+addr+"/health", nil),
		OnChange: func(listed bool, reason error) { log.Printf("listed: %v (%v)", listed, reason) },
	})
	if errors.Is(err, context.Canceled) {
		err = nil
	}

	// Only now stop serving. Requests that are still running get time to finish.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(ctx))
}

// connect returns a client whose requests for http://orders/ go to that service's instances. Copy
// this for a client. The caller closes the list.
func connect(ctx context.Context, n *node.Node) (*http.Client, *discovery.List, error) {
	list, err := discovery.Watch(ctx, n, "orders", nil)
	if err != nil {
		return nil, nil, err
	}
	return &http.Client{Transport: discovery.NewTransport(list, nil), Timeout: 30 * time.Second}, list, nil
}

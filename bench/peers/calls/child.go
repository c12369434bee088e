package main

import (
	"context"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

// A command has at most one field set. The child answers each command with a report.
type command struct {
	Open       *settings
	AwaitReady bool
	Start      *load
	Stop       bool
}

type settings struct {
	Index int
	Dir   string
	Addr  string
	Join  []string
}

type report struct {
	Addr  string
	Dials int64             // from the caller to this process, so far
	Owned map[int]time.Time // when this process first owned each shard since its last report
	Tally tally             // after Stop
}

// A child is one process of the cluster.
type child struct {
	node    *node.Node
	addr    string
	tls     *tls.Config
	forward http.Handler
	dials   atomic.Int64
	stop    func() tally

	mu    sync.Mutex // guards owned
	owned map[int]time.Time
}

func method(name string) call.Method[[]byte, []byte] {
	return call.Method[[]byte, []byte]{Name: name, Codec: call.Bytes}
}

// runChild obeys commands until standard input ends, and then shuts down gracefully.
func runChild(ctx context.Context) error {
	c := &child{owned: map[int]time.Time{}}
	if err := proc.Serve(func(q command) (report, error) { return c.obey(ctx, q) }); err != nil || c.node == nil {
		return err
	}
	return c.node.Shutdown(ctx)
}

func (c *child) obey(ctx context.Context, q command) (r report, err error) {
	switch {
	case q.Open != nil:
		err = c.open(ctx, *q.Open)
		r.Addr = c.addr
	case q.AwaitReady:
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		err = c.node.Ready(ctx)
	case q.Start != nil:
		c.stop, err = c.apply(ctx, *q.Start)
	case q.Stop:
		r.Tally = c.stop()
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		r.Dials, r.Owned = c.dials.Load(), maps.Clone(c.owned)
		clear(c.owned)
	}
	return r, err
}

func (c *child) open(ctx context.Context, s settings) (err error) {
	c.tls, err = tlsConfig(s.Index, &c.dials)
	if err != nil {
		return err
	}
	config := node.Config{
		Name: nameOf(s.Index), Dir: s.Dir, Bind: s.Addr, Join: s.Join, NoReplicas: s.Index == caller,
		TLS: &node.TLSConfig{Server: c.tls, Client: c.tls, ServerName: "*"},
	}
	if !config.NoReplicas {
		config.Bootstrap, config.Shards = servers, shards
	}
	c.node, err = node.Open(ctx, config)
	if err != nil {
		return err
	}
	c.addr = c.node.Addr()
	key := func(r *http.Request) string { return r.URL.Path[1:] }
	c.forward = c.node.Forward(key, nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // The caller checks the reply.
		_, _ = w.Write(body)
	}))
	if config.NoReplicas {
		return nil
	}
	return c.serve(ctx)
}

// serve echoes requests over all three protocols. The caller notices if a server fails.
func (c *child) serve(ctx context.Context) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	web := &http.Server{Handler: c.forward}
	c.node.ConfigureServer(web)
	go func() { _ = web.Serve(c.node.ForwardListener()) }() // Stops with the process.
	go func() { _ = newGRPCServer(c.tls).Serve(l) }()       // Stops with the process.
	go func() { _ = c.node.Own(ctx, nil, c.noteOwned) }()   // Stops with the node.
	_, err = method("echo").Handle(c.node, func(_ context.Context, _ string, body []byte) ([]byte, error) { return body, nil })
	if err != nil {
		return err
	}
	_, err = method("grpc address").Handle(c.node, func(context.Context, string, []byte) ([]byte, error) {
		return []byte(l.Addr().String()), nil
	})
	return err
}

func (c *child) noteOwned(_ context.Context, o node.Ownership) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if shard := o.Shard().ID(); c.owned[shard].IsZero() {
		c.owned[shard] = time.Now()
	}
	return nil
}

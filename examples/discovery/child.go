//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

const clientName = "client"

// A report is one line of a process's stdout.
type report struct {
	Addr  string // of the process's node
	HTTP  string // where a server listens
	Ready bool   // the node's replicas have caught up
	Load  *tally // from the client
}

// runChild runs one process of the example. It shuts down gracefully when in ends.
func runChild(p *procs.Program, s settings, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // stops when stdin ends
		_, _ = io.Copy(io.Discard, in)
		cancel()
	}()

	config := node.Config{Name: p.Name, Dir: p.Dir, Bind: p.Bind, Join: p.Join, ElectionTimeout: s.election}
	run := runServer
	if p.Name == clientName {
		config.NoReplicas, run = true, runClient
	} else {
		config.Bootstrap, config.Shards = 3, 1
	}
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	err = run(ctx, n, s, procs.Teller[report](out))
	return errors.Join(err, n.Shutdown(context.Background()))
}

func runServer(ctx context.Context, n *node.Node, s settings, tell func(report)) error {
	host, _, _ := net.SplitHostPort(n.Addr())
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return err
	}
	r := report{Addr: n.Addr(), HTTP: l.Addr().String()}
	tell(r)

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { // stops when the node is ready, or with ctx
		r.Ready = n.Ready(ctx) == nil
		tell(r)
	})
	return serve(ctx, n, l, s.ttl(), s.linger())
}

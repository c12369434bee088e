//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
)

// Kinds of reports. A process prints one JSON object per line on stdout.
const (
	isOpen  = "open"  // the node listens at Addr, and HTTP is served at HTTP
	isReady = "ready" // every shard has an owner
	hasLeft = "left"  // the process owns no shards and forwards all requests
	broken  = "broken"
)

type report struct {
	Kind string
	Addr string `json:",omitempty"`
	HTTP string `json:",omitempty"`
	Err  string `json:",omitempty"`
}

// runChild runs one process of the example. A line of input makes it leave the cluster. It returns
// when its input ends, so that the process cannot outlive its parent.
func runChild(p *procs.Program, election time.Duration, in io.Reader, out io.Writer) error {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s, err := openService(ctx, node.Config{
		Name: p.Name, Dir: p.Dir, Bind: p.Bind, Join: p.Join, Bootstrap: 3, Shards: 6, ElectionTimeout: election,
	}, l)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	tell := procs.Teller[report](out)
	say := func(kind string, err error) {
		r := report{Kind: kind, Addr: s.node.Addr(), HTTP: l.Addr().String()}
		if err != nil {
			r.Err = err.Error()
		}
		tell(r)
	}
	say(isOpen, nil)
	var running sync.WaitGroup
	running.Go(func() { // stops when s is closed
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			say(broken, err)
		}
	})
	running.Go(func() { // stops when the cluster is ready, or with ctx
		if err := s.node.Ready(ctx); err == nil {
			say(isReady, nil)
		}
	})
	for lines := bufio.NewScanner(in); lines.Scan(); {
		say(hasLeft, s.leave(ctx))
	}
	end()
	err = s.close()
	running.Wait()
	return err
}

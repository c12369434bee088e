//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
)

// A report is one line of a process's output. Exactly one field is set.
type report struct {
	Addr   string     `json:",omitempty"` // the node listens here
	Stints []stint    `json:",omitempty"` // a callback has saved these
	Plan   *pool.Plan `json:",omitempty"` // the answer to a line of input; empty if it is unknown
}

// runChild runs one worker. It shuts down when its input ends, so it cannot outlive its parent.
func runChild(p *procs.Program, election time.Duration, stateless bool, in io.Reader, out io.Writer) error {
	conf := node.Config{Name: p.Name, Dir: p.Dir, Bind: p.Bind, Join: p.Join, ElectionTimeout: election, NoReplicas: stateless}
	if !stateless {
		conf.Bootstrap, conf.Shards = replicaNodes, 4
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	n, err := node.Open(ctx, conf)
	if err != nil {
		return err
	}
	tell := procs.Teller[report](out)
	tell(report{Addr: n.Addr()})

	go func() { // stops when the input ends
		for lines := bufio.NewScanner(in); lines.Scan(); {
			plan, _ := pool.Describe(ctx, n, poolName) // The story asks again.
			tell(report{Plan: &plan})
		}
		stopping, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		_ = n.Shutdown(stopping) // The audit notices a handover that failed.
	}()
	s := &service{node: n, done: func(stints []stint) { tell(report{Stints: stints}) }}
	if err = n.Ready(ctx); err == nil {
		err = s.run(ctx)
	}
	if !errors.Is(err, node.ErrClosed) {
		return errors.Join(err, n.Close())
	}
	<-n.Done()
	return n.Err()
}

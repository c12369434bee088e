package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// The first processes have replicas and handlers. The last process only makes requests.
const (
	servers = 3
	caller  = servers
	shards  = 16
)

func nameOf(i int) string { return fmt.Sprintf("process-%d.test", i) }

// A cluster is the parent's view of the processes.
type cluster struct {
	proc.Fleet[command, report]
	dir   string
	addrs [servers + 1]string
}

func newCluster() (c *cluster, err error) {
	const anyPort = "127.0.0.1:0"
	c = &cluster{}
	for i := range c.addrs {
		c.addrs[i] = anyPort
	}
	c.dir, err = os.MkdirTemp("", "oarlock-calls-")
	return c, err
}

// start starts processes at their previous addresses, and waits until they are ready.
func (c *cluster) start(ctx context.Context, indexes ...int) error {
	for _, i := range indexes {
		s := settings{Index: i, Dir: filepath.Join(c.dir, nameOf(i)), Addr: c.addrs[i]}
		if i > 0 {
			s.Join = []string{c.addrs[0]}
		}
		if err := c.Start(i, proc.Self(ctx, "-child"), proc.Options{Log: s.Dir + ".log"}); err != nil {
			return err
		}
		r, err := c.Ask(i, command{Open: &s})
		if err != nil {
			return err
		}
		c.addrs[i] = r.Addr
	}
	_, err := c.AskEach(indexes, func(int) command { return command{AwaitReady: true} })
	return err
}

// under runs f while the caller applies a load.
func (c *cluster) under(l load, f func() error) (tally, error) {
	if _, err := c.Ask(caller, command{Start: &l}); err != nil {
		return tally{}, err
	}
	if err := f(); err != nil {
		return tally{}, err
	}
	r, err := c.Ask(caller, command{Stop: true})
	return r.Tally, err
}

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
	dir         string
	credentials credentials
	processes   [servers + 1]*proc.Process
	addrs       [servers + 1]addresses
}

func newCluster() (c *cluster, err error) {
	const anyPort = "127.0.0.1:0"
	c = &cluster{}
	for i := range c.addrs {
		c.addrs[i] = addresses{anyPort, anyPort}
	}
	if c.credentials, err = newCredentials(); err == nil {
		c.dir, err = os.MkdirTemp("", "oarlock-calls-")
	}
	return c, err
}

// start starts processes at their previous addresses, and waits until they are ready.
func (c *cluster) start(ctx context.Context, indexes ...int) (err error) {
	for _, i := range indexes {
		s := settings{Index: i, Dir: filepath.Join(c.dir, nameOf(i)), Addrs: c.addrs[i], Credentials: c.credentials}
		if i > 0 {
			s.Join = []string{c.addrs[0].Node}
		}
		if c.processes[i], err = proc.Start(proc.Self(ctx, "-child"), proc.Options{Log: s.Dir + ".log"}); err != nil {
			return err
		}
		r, err := c.ask(i, command{Open: &s})
		if err != nil {
			return err
		}
		c.addrs[i] = r.Addrs
	}
	for _, i := range indexes {
		if _, err := c.ask(i, command{AwaitReady: true}); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) ask(i int, q command) (r report, err error) {
	if err = c.processes[i].Send(q); err == nil {
		err = c.processes[i].Receive(&r)
	}
	if err != nil {
		return r, fmt.Errorf("%s: %w", nameOf(i), err)
	}
	return r, nil
}

func (c *cluster) kill(indexes ...int) {
	for _, i := range indexes {
		if p := c.processes[i]; p != nil {
			p.Kill()
		}
	}
}

// under runs f while the caller applies a load.
func (c *cluster) under(l load, f func() error) (tally, error) {
	if _, err := c.ask(caller, command{Start: &l}); err != nil {
		return tally{}, err
	}
	if err := f(); err != nil {
		return tally{}, err
	}
	r, err := c.ask(caller, command{Stop: true})
	return r.Tally, err
}

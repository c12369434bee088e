//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A cluster is the member processes of one system, with its results.
type cluster struct {
	system  string
	s       settings
	members []*process
	rounds  []round
}

// start starts the members, fills them unless they are filled, and starts their load.
func (c *cluster) start(ctx context.Context) error {
	for i := range members {
		p, err := startProcess(ctx, c.s, c.system, i)
		if err != nil {
			return err
		}
		c.members = append(c.members, p)
	}
	if _, err := c.askAll("open"); err != nil {
		return err
	}
	filled := filepath.Join(c.s.dir, fmt.Sprintf("%s-filled-%d-%d", c.system, c.s.mib, c.s.value))
	if _, err := os.Stat(filled); err != nil {
		fmt.Fprintln(os.Stderr, "filling", c.system)
		if _, err := c.askAll("fill"); err != nil {
			return err
		}
		if err := os.WriteFile(filled, nil, 0o600); err != nil {
			return err
		}
	}
	if c.s.rounds == 0 {
		return nil
	}
	if _, err := c.askAll("settle"); err != nil {
		return err
	}
	_, err := c.askAll("load")
	return err
}

// askAll sends all members a request at once, and returns the sum of their lost leases.
func (c *cluster) askAll(op string) (lost uint64, err error) {
	for _, p := range c.members {
		if err := p.Send(request{Op: op}); err != nil {
			return 0, err
		}
	}
	for _, p := range c.members {
		r, failed := p.reply()
		lost, err = lost+r.Lost, errors.Join(err, failed)
	}
	return lost, err
}

// observe sends p a request, and adds to the reply how many leases the members lost meanwhile.
func (c *cluster) observe(p *process, q request) (reply, error) {
	before, err := c.askAll("lost")
	if err != nil {
		return reply{}, err
	}
	r, err := p.ask(q)
	if err != nil {
		return reply{}, err
	}
	time.Sleep(leaseTTL) // A lease that is not renewed lasts this long.
	after, err := c.askAll("lost")
	r.Lost = after - before
	return r, err
}

// leasesLost returns the sums of all rounds.
func (c *cluster) leasesLost() (lost struct{ backup, restore uint64 }) {
	for _, r := range c.rounds {
		lost.backup, lost.restore = lost.backup+r.backup.Lost, lost.restore+r.restore.Lost
	}
	return lost
}

func (c *cluster) stop() {
	var wg sync.WaitGroup
	for _, p := range c.members {
		wg.Go(p.stop) // Stops when the process has exited.
	}
	wg.Wait()
	c.members = nil
}

// A process is a child that answers requests in order.
type process struct{ *proc.Process }

func startProcess(ctx context.Context, s settings, system string, index int) (*process, error) {
	cmd := proc.Self(ctx, "-child", system, "-index", strconv.Itoa(index), "-dir", s.dir,
		"-mib", strconv.Itoa(s.mib), "-value", strconv.Itoa(s.value), "-port", strconv.Itoa(s.port))
	p, err := proc.Start(cmd, proc.Options{})
	return &process{p}, err
}

func (p *process) ask(q request) (reply, error) {
	if err := p.Send(q); err != nil {
		return reply{}, err
	}
	return p.reply()
}

func (p *process) reply() (r reply, err error) {
	if err := p.Receive(&r); err != nil {
		return r, fmt.Errorf("a process has ended: %w", err)
	}
	return r, nil
}

func (p *process) stop() { p.Stop(nil, 10*time.Second) }

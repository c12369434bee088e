//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A cluster is the member processes of one system, with its results.
type cluster struct {
	proc.Fleet[request, reply]
	system string
	s      settings
	rounds []round
}

// start starts the members, fills them unless they are filled, and starts their load.
func (c *cluster) start(ctx context.Context) error {
	for i := range members {
		if err := c.startProcess(ctx, i); err != nil {
			return err
		}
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
	replies, err := c.AskEach(c.Running()[:members], func(int) request { return request{Op: op} })
	for _, r := range replies {
		lost += r.Lost
	}
	return lost, err
}

// observe sends process i a request, and adds to the reply how many leases the members lost meanwhile.
func (c *cluster) observe(i int, q request) (reply, error) {
	before, err := c.askAll("lost")
	if err != nil {
		return reply{}, err
	}
	r, err := c.Ask(i, q)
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

// startProcess starts a member, or the restorer.
func (c *cluster) startProcess(ctx context.Context, i int) error {
	return c.Start(i, proc.Self(ctx, "-child", c.system, "-index", strconv.Itoa(i%members), "-dir", c.s.dir,
		"-mib", strconv.Itoa(c.s.mib), "-value", strconv.Itoa(c.s.value), "-port", strconv.Itoa(c.s.port)), proc.Options{})
}

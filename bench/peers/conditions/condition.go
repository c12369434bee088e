//go:build linux

package main

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/internal/strain"
)

type system string

const (
	oarlock system = "oarlock"
	etcd    system = "etcd"
	plain   system = "plain" // goroutines without coordination

	etcdServer system = "etcd-server" // runs beside the processes of etcd
)

// A condition is what all processes of a run have to bear. The package comment describes the terms.
type condition struct {
	Text              string
	Busy, Work        int
	Sync              time.Duration
	Compute, Throttle bool
}

func parseCondition(text string) (c condition, err error) {
	c.Text = text
	for term := range strings.SplitSeq(text, ",") {
		switch name, value, _ := strings.Cut(term, "="); {
		case name == "busy":
			c.Busy, err = strconv.Atoi(value)
		case name == "work":
			c.Work, err = strconv.Atoi(value)
		case name == "sync":
			c.Sync, err = time.ParseDuration(value)
		case term == "compute":
			c.Compute = true
		case term == "throttle":
			c.Throttle = true
		case term != "calm":
			err = fmt.Errorf("%q is none of calm, busy=N, compute, sync=D, throttle and work=N", term)
		}
		if err != nil {
			return c, fmt.Errorf("condition %q: %w", text, err)
		}
	}
	if c.Busy < 0 || c.Work < 0 || c.Sync < 0 {
		return c, fmt.Errorf("condition %q has a negative value", text)
	}
	if c.Compute && c.Busy+c.Work == 0 {
		return c, fmt.Errorf("condition %q: compute needs busy or work", text)
	}
	return c, nil
}

// peer returns the system that oarlock is compared with.
func (c condition) peer() system {
	if c.Work > 0 {
		return plain
	}
	return etcd
}

// units returns the number of units of each kind.
func (c condition) units() int { return cmp.Or(c.Work, shards) }

// kinds returns the kinds of units that a system runs.
func (c condition) kinds(s system) []kind {
	switch {
	case c.Work > 0:
		return []kind{partition}
	case s == etcd:
		return []kind{mutex}
	}
	return []kind{shard, partition}
}

// step is what a busy goroutine repeats.
func (c condition) step() {
	if c.Compute {
		strain.Compute()
	} else {
		strain.Poll()
	}
}

//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A cluster is the processes of one system. After its first error, it does nothing.
type cluster struct {
	all     []*proc.Process
	callers []*proc.Process // the workers, or all processes if there are none
	added   int             // what the counters must add up to
	err     error
}

func start(ctx context.Context, s settings, system string) *cluster {
	c := &cluster{}
	for range s.Replicas + s.Workers {
		p, err := proc.Start(proc.Self(ctx, childMode), proc.Options{})
		if c.err = err; err != nil {
			return c
		}
		c.all = append(c.all, p)
	}
	c.callers = c.all
	if c.ask(request{Op: system, Settings: s}); s.Workers > 0 {
		c.callers = c.all[s.Replicas:]
	}
	return c
}

// ask gives each caller its share of a request, and adds up the replies.
func (c *cluster) ask(q request) (sum reply) {
	for i := 0; i < len(c.callers) && c.err == nil; i++ {
		q.Index, q.Of = i, len(c.callers)
		c.err = c.callers[i].Send(q)
	}
	for i := 0; i < len(c.callers) && c.err == nil; i++ {
		var r reply
		if err := c.callers[i].Receive(&r); err != nil {
			c.err = fmt.Errorf("%s: a process has ended: %w", q.Op, err)
		}
		sum = reply{
			Added: sum.Added + r.Added, Sum: sum.Sum + r.Sum, Alarms: sum.Alarms + r.Alarms, Active: sum.Active + r.Active,
			Lists: sum.Lists + r.Lists, Seconds: max(sum.Seconds, r.Seconds), HeapMiB: max(sum.HeapMiB, r.HeapMiB),
		}
	}
	c.added += sum.Added
	return sum
}

func (c *cluster) verify(keys int) error {
	if got := c.ask(request{Op: "sum", Keys: keys}).Sum; got != c.added {
		return cmp.Or(c.err, fmt.Errorf("the counters add up to %d instead of %d", got, c.added))
	}
	return c.err
}

func (c *cluster) stop() {
	for _, p := range c.all {
		p.Stop(nil, 10*time.Second)
	}
}

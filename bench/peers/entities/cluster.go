//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A cluster is the processes of one system. After its first error, it does nothing.
type cluster struct {
	proc.Fleet[request, reply]
	callers []int // the workers, or all processes if there are none
	added   int   // what the counters must add up to
	err     error
}

func start(ctx context.Context, s settings, system string) *cluster {
	c := &cluster{}
	for i := range s.Replicas + s.Workers {
		c.err = c.Start(i, proc.Self(ctx, childMode), proc.Options{})
		if c.err != nil {
			return c
		}
	}
	c.callers = c.Running()
	c.ask(request{Op: system, Settings: s})
	if s.Workers > 0 {
		c.callers = c.callers[s.Replicas:]
	}
	return c
}

// ask gives each caller its share of a request, and adds up the replies.
func (c *cluster) ask(q request) (sum reply) {
	if c.err != nil {
		return sum
	}
	var replies []reply
	replies, c.err = c.AskEach(c.callers, func(i int) request {
		share := q
		share.Index, share.Of = i-c.callers[0], len(c.callers)
		return share
	})
	for _, r := range replies {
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

func (c *cluster) stop() { c.Stop(c.Running()...) }

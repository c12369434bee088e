package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/bench/internal/stats"
)

const (
	processes = 3
	// settleTime is how long no task may start before the cluster counts as balanced.
	settleTime = 2 * time.Second
)

// samples has one value of each measure for each round.
type samples struct{ replace, heap, stack, start, slowStart, resume []float64 }

// A cluster remembers its first error, after which its methods do nothing.
type cluster struct {
	proc.Fleet[request, reply]
	setting setting
	err     error
}

// measure adds one round to out.
func measure(ctx context.Context, s setting, out *samples) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "oarlock-tasks-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	c := &cluster{setting: s}
	defer c.Close()
	c.err = c.start(ctx, dir)

	began := time.Now()
	c.ask(stepFill, 0)
	out.replace = append(out.replace, time.Since(began).Seconds())

	before := c.ask(stepMemory, c.Running()...)
	c.ask(stepRun, c.Running()...)
	c.awaitRunning(s.Tasks, settleTime)
	after := c.ask(stepMemory, c.Running()...)
	out.heap = append(out.heap, (after.Heap-before.Heap)/float64(s.Tasks))
	out.stack = append(out.stack, (after.Stack-before.Stack)/float64(s.Tasks))

	c.ask(stepPut, 0)
	delays := c.awaitRunning(s.Tasks+timedPuts, 0).Delays
	out.start = append(out.start, stats.Median(delays))
	out.slowStart = append(out.slowStart, stats.Percentile(delays, 99))

	victim := len(out.resume) % processes
	if c.ask(stepCount, victim).Running == 0 && c.err == nil {
		return fmt.Errorf("process %d runs no task", victim)
	}
	began = time.Now()
	c.Kill(victim)
	c.awaitRunning(s.Tasks+timedPuts, 0)
	out.resume = append(out.resume, time.Since(began).Seconds())
	return c.err
}

func (c *cluster) start(ctx context.Context, dir string) error {
	ports, err := proc.FreePorts(processes)
	if err != nil {
		return err
	}
	var addrs []string
	for i, port := range ports {
		addrs = append(addrs, proc.Loopback(port))
		if err := c.Start(i, proc.Self(ctx, "-child"), proc.Options{Log: filepath.Join(dir, fmt.Sprint(i, ".log"))}); err != nil {
			return err
		}
	}
	_, err = c.AskEach(c.Running(), func(i int) request {
		return request{Step: stepOpen, Setting: c.setting, Dir: filepath.Join(dir, fmt.Sprint(i)), Bind: addrs[i], Join: addrs}
	})
	return err
}

// ask returns the sum of the children's replies.
func (c *cluster) ask(s step, children ...int) (sum reply) {
	if c.err != nil {
		return sum
	}
	var replies []reply
	replies, c.err = c.AskEach(children, func(int) request { return request{Step: s, Setting: c.setting} })
	for _, r := range replies {
		sum.Running += r.Running
		sum.Started += r.Started
		sum.Heap += r.Heap
		sum.Stack += r.Stack
		sum.Delays = append(sum.Delays, r.Delays...)
	}
	return sum
}

// awaitRunning waits until that many tasks run, and none has started for the quiet time.
func (c *cluster) awaitRunning(tasks int, quiet time.Duration) (last reply) {
	for changed := time.Now(); c.err == nil; time.Sleep(10 * time.Millisecond) {
		now := c.ask(stepCount, c.Running()...)
		if now.Started != last.Started {
			changed = time.Now()
		}
		last = now
		if now.Running == int64(tasks) && time.Since(changed) >= quiet {
			break
		}
	}
	return last
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

const (
	processes = 3
	// settleTime is how long no task may start before the cluster counts as balanced.
	settleTime = 2 * time.Second
)

// A cluster remembers its first error, after which its methods do nothing.
type cluster struct {
	proc.Fleet[request, reply]
	binary, dir string
	addrs       []string // of the first processes, and of one more without replicas
	setting     setting
	tasks       int // in the set now
	out         *figures
	err         error
}

// measure adds one round to out.
func measure(ctx context.Context, binary string, s setting, round int, out *figures) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	ports, err := proc.FreePorts(processes + 1)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "oarlock-tasks-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	c := &cluster{binary: binary, dir: dir, setting: s, tasks: s.Tasks, out: out}
	defer c.Close()
	for _, port := range ports {
		c.addrs = append(c.addrs, proc.Loopback(port))
	}
	c.start(ctx, 0, 1, 2)
	if s.OnDemand {
		c.ask(stepRun, c.Running()...)
		c.awaitRunning(0, settleTime)
		out.addDelays("first request", c.ask(stepDemand, 0).Delays)
		return c.err
	}
	c.measureStart()
	if s.PerKey {
		c.start(ctx, processes)
		c.measureMoves("a node joins", stepRun, processes)
		c.measureMoves("a node hands over", stepHandOver, (round+1)%processes)
		c.measureSinglePuts()
	}
	c.ask(stepPut, 0)
	c.tasks += timedPuts
	out.addDelays("Put to start", c.awaitRunning(c.tasks, 0).Delays)
	c.measureKill(round % processes)
	return c.err
}

func (c *cluster) measureStart() {
	began, tasks := time.Now(), float64(c.setting.Tasks)
	c.ask(stepFill, 0)
	c.out.add("Replace, s", time.Since(began).Seconds())

	before := c.ask(stepMemory, c.Running()...)
	cpuBefore := c.ask(stepCount, c.Running()...).CPU
	c.ask(stepRun, c.Running()...)
	cpu := c.awaitRunning(c.setting.Tasks, settleTime).CPU - cpuBefore
	after := c.ask(stepMemory, c.Running()...)
	c.out.add("heap of a task, KiB", (after.Heap-before.Heap)/1024/tasks)
	c.out.add("stack of a task, KiB", (after.Stack-before.Stack)/1024/tasks)
	c.out.add("CPU to start a task, µs", float64(cpu.Microseconds())/tasks)
}

// measureMoves lets a child take a step, and times the pauses of the keys that move.
func (c *cluster) measureMoves(name string, s step, child int) {
	c.ask(stepMoves, c.Running()...)
	started := c.ask(stepCount, c.Running()...).Started
	var began time.Time
	cpu := c.extraCPU(c.Running(), func() {
		began = time.Now()
		c.ask(s, child)
		for c.err == nil && c.ask(stepCount, c.Running()...).Started == started { // The first move may take a while.
			time.Sleep(10 * time.Millisecond)
		}
		c.awaitRunning(c.tasks, settleTime)
	})
	changes := c.ask(stepMoves, c.Running()...).Changes
	if len(changes) == 0 {
		c.err = cmp.Or(c.err, fmt.Errorf("%s, but no task moves", name))
		return
	}
	slices.SortFunc(changes, func(a, b change) int { return a.At.Compare(b.At) })
	var pauses []float64
	stops := map[string]time.Time{}
	for _, x := range changes {
		if x.Stopped {
			stops[x.Key] = x.At
		} else {
			pauses = append(pauses, x.At.Sub(stops[x.Key]).Seconds()*1000)
		}
	}
	c.out.add(name+": moves", float64(len(pauses)))
	c.out.add(name+": CPU of a move, ms", cpu/float64(len(pauses)))
	c.out.add(name+": all have moved, s", changes[len(changes)-1].At.Sub(began).Seconds())
	c.out.addDelays(name+": pause of a key", pauses)
}

func (c *cluster) measureKill(victim int) {
	lost := c.ask(stepCount, victim).Running
	if lost == 0 {
		c.err = cmp.Or(c.err, fmt.Errorf("process %d runs no task", victim))
	}
	survivors := slices.DeleteFunc(c.Running(), func(i int) bool { return i == victim })
	cpu := c.extraCPU(survivors, func() {
		began := time.Now()
		c.Kill(victim)
		c.awaitRunning(c.tasks, 0)
		c.out.add("all run after a kill, s", time.Since(began).Seconds())
	})
	if c.setting.PerKey {
		c.out.add("a node is killed: CPU of a move, ms", cpu/float64(lost))
	}
}

// start starts children, and waits until they have opened the set.
func (c *cluster) start(ctx context.Context, children ...int) {
	for _, i := range children {
		if c.err == nil {
			c.err = c.Start(i, exec.CommandContext(ctx, c.binary, "-child"), proc.Options{Log: filepath.Join(c.dir, fmt.Sprint(i, ".log"))})
		}
	}
	if c.err != nil {
		return
	}
	_, c.err = c.AskEach(children, func(i int) request {
		return request{
			Step: stepOpen, Setting: c.setting, Dir: filepath.Join(c.dir, fmt.Sprint(i)),
			Bind: c.addrs[i], Join: c.addrs[:processes], NoReplicas: i >= processes,
		}
	})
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
		sum.CPU += r.CPU
		sum.Changes = append(sum.Changes, r.Changes...)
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

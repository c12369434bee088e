//go:build unix

// Package demo runs several processes of an example service on this machine, and prints their logs.
//
// The service runs on package app, and logs with slog. An error in its log fails the demo, unless a
// fault was injected before.
package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// exitWrong is the exit status after errWrong. Other errors give procs.Failed.
const exitWrong = 1

var errWrong = errors.New("the service misbehaved")

// A Cluster is the processes of a demo. Its methods must be called from one goroutine. After the
// first error they do nothing, and the demo reports that error.
type Cluster struct {
	ctx       context.Context
	out       io.Writer
	flags     []string // for every process
	cast      *procs.Cast[record]
	processes map[string]*process
	unread    []line // the lines that Await has yet to see
	faulty    bool   // a process was killed or paused
	balancer  balancer
	err       error
}

type process struct {
	*procs.Member
	http  string
	ready bool
}

// runScript runs the script, removes all processes and their files, and exits. It keeps the files after a
// failure. The script is abandoned at the time limit or at an interrupt.
func runScript(limit time.Duration, flags []string, script func(*Cluster)) {
	procs.Run(limit, func(ctx context.Context, out io.Writer) int {
		err := procs.Tell(ctx, "demo", nil, func(binary, dir string) error {
			c := &Cluster{ctx: ctx, out: out, flags: flags, cast: procs.NewCast[record](binary, dir), processes: map[string]*process{}}
			defer c.close()
			script(c)
			c.Printf("Done.")
			return c.err
		})
		if err == nil {
			return 0
		}
		_, _ = fmt.Fprintln(out, "FAILED:", err)
		if errors.Is(err, errWrong) {
			return exitWrong
		}
		return procs.Failed
	})
}

func (c *Cluster) close() {
	for _, p := range c.processes {
		if p.Alive {
			_ = p.Kill() // An error means that the process has exited.
		}
	}
	c.cast.End()
}

// Fail ends the demo with err, unless the demo has already failed.
func (c *Cluster) Fail(err error) { c.err = cmp.Or(c.err, err) }

// Printf prints a line.
func (c *Cluster) Printf(format string, args ...any) {
	if c.err == nil {
		_, _ = fmt.Fprintf(c.out, format+"\n", args...)
	}
}

// Start starts or restarts processes with the flags of the demo, and waits until they are ready.
func (c *Cluster) Start(names ...string) { c.StartWith(nil, names...) }

// StartWith is like Start, with further flags.
func (c *Cluster) StartWith(flags []string, names ...string) {
	flags = slices.Concat(flags, c.flags)
	for _, name := range names {
		if c.processes[name] == nil {
			c.processes[name] = &process{Member: &procs.Member{Name: name}}
			c.cast.Members = append(c.cast.Members, c.processes[name].Member)
		}
		c.do(name, func(p *process) error { p.ready = false; return c.cast.Start(p.Member, flags...) })
		c.until(name+" to listen", func() bool { return c.processes[name].Addr != "" })
	}
	for _, name := range names {
		c.until(name+" to be ready", func() bool { return c.processes[name].ready })
		c.balancer.add(c.processes[name].http)
	}
}

// Stop takes processes out of the load balancer, sends them SIGTERM, and waits until they have exited.
func (c *Cluster) Stop(names ...string) {
	for _, name := range names {
		c.Printf("kill -TERM %s", name)
		c.do(name, func(p *process) error { c.balancer.drain(p.http); return p.Terminate() })
	}
	for _, name := range names {
		c.until(name+" to exit", func() bool { return !c.processes[name].Alive })
	}
}

// Kill sends SIGKILL to a process and waits until it has exited.
func (c *Cluster) Kill(name string) {
	c.Printf("kill -9 %s", name)
	c.faulty, c.unread = true, nil
	c.do(name, func(p *process) error { defer c.balancer.drain(p.http); return p.Kill() })
	c.until(name+" to exit", func() bool { return !c.processes[name].Alive })
}

// Pause stops a process until Resume.
func (c *Cluster) Pause(name string) {
	c.Printf("kill -STOP %s", name)
	c.faulty, c.unread = true, nil
	c.do(name, (*process).Pause)
}

// Resume continues a paused process.
func (c *Cluster) Resume(name string) {
	c.Printf("kill -CONT %s", name)
	c.do(name, func(p *process) error { return p.Signal(syscall.SIGCONT) })
}

func (c *Cluster) do(name string, action func(*process) error) {
	if c.err == nil {
		c.err = action(c.processes[name])
	}
}

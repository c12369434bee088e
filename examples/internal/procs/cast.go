//go:build unix

package procs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A Cast is a set of processes that run the same program, with one queue for their reports of type
// R. Its methods and those of its members must be called from one goroutine. Only Next receives
// reports, so a scenario needs no locks.
type Cast[R any] struct {
	Members []*Member

	binary, dir string
	bind        string
	heard       chan Heard[R]
	closed      chan struct{} // closed when reports are no longer received
}

// A Member is a process of a Cast. It can be killed and restarted in the same directory.
type Member struct {
	*Process // the most recent run; nil before the first start

	Name  string
	Addr  string // its address, which the scenario sets once reported; later members join it
	Alive bool   // it was started, and Next has not yet reported its exit

	doomed bool // Kill or Terminate was called, so its exit is expected
}

// Heard is a report from a member. If Over is set, the member has exited and no reports follow.
type Heard[R any] struct {
	From   *Member
	Report R
	Over   bool

	err error // if Over is set, why the member exited
}

// NewCast returns a cast whose processes run binary. Their directories and logs are inside dir.
func NewCast[R any](binary, dir string, names ...string) *Cast[R] {
	c := &Cast[R]{binary: binary, dir: dir, bind: ownLoopback() + ":0", heard: make(chan Heard[R], 64), closed: make(chan struct{})}
	for _, name := range names {
		c.Members = append(c.Members, &Member{Name: name})
	}
	return c
}

// ownLoopback returns a loopback address for one scenario. On 127.0.0.1, a process of another
// scenario could reuse the port of a member that has exited, and be mistaken for that member.
func ownLoopback() string {
	if runtime.GOOS != "linux" { // other systems have only one loopback address by default
		return "127.0.0.1"
	}
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.N(250), rand.N(250), 1+rand.N(250))
}

// Start starts a member with the flags -process (its name), -dir (its directory), -bind (its node's
// address) and -join (the other members' addresses, separated by commas), followed by args.
func (c *Cast[R]) Start(m *Member, args ...string) (err error) {
	var join []string
	for _, o := range c.Members {
		if o != m && o.Addr != "" {
			join = append(join, o.Addr)
		}
	}
	m.Addr = ""
	args = append([]string{"-process", m.Name, "-dir", filepath.Join(c.dir, m.Name), "-bind", c.bind, "-join", strings.Join(join, ",")}, args...)
	pass := func(h Heard[R]) {
		select {
		case c.heard <- h:
		case <-c.closed:
		}
	}
	m.Process, err = Start(m.Name, filepath.Join(c.dir, m.Name+".log"), c.binary, args,
		func(r R) { pass(Heard[R]{From: m, Report: r}) }, func(err error) { pass(Heard[R]{From: m, Over: true, err: err}) })
	m.Alive, m.doomed = err == nil, false
	return err
}

// Kill kills the member. Next reports the exit later, without an error.
func (m *Member) Kill() error {
	m.doomed = true
	return m.Signal(os.Kill)
}

// Terminate sends SIGTERM to the member. Next reports the exit later, without an error.
func (m *Member) Terminate() error {
	m.doomed = true
	return m.Signal(syscall.SIGTERM)
}

// Next returns the next report. It returns an error if ctx ends, or if a member exits without a
// call to Kill or Terminate.
func (c *Cast[R]) Next(ctx context.Context) (Heard[R], error) {
	select {
	case h := <-c.heard:
		if h.Over {
			h.From.Alive = false
			if !h.From.doomed {
				return h, fmt.Errorf("%s ended: %w\n%s", h.From.Name, h.err, h.From.LastWords())
			}
		}
		return h, nil
	case <-ctx.Done():
		return Heard[R]{}, context.Cause(ctx)
	}
}

// End asks all members to exit, kills those that do not, and waits until all have exited. Further
// reports are dropped.
func (c *Cast[R]) End() {
	close(c.closed)
	var ending sync.WaitGroup
	for _, m := range c.Members {
		if m.Process != nil {
			ending.Go(func() { m.End(4 * time.Second) }) // stops when the process is gone
		}
	}
	ending.Wait()
}

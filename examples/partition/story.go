//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// errFailed means that a request failed unexpectedly.
var errFailed = errors.New("a request failed")

// app is one of the three processes, with what it has reported since it last started.
type app struct {
	*procs.Member
	http        string
	ready, left bool
	target      *target // nil if not in rotation
}

// A story is the scenario. One goroutine runs it, and only until receives reports.
type story struct {
	out     io.Writer
	cast    *procs.Cast[report]
	apps    map[*procs.Member]*app
	audit   *audit
	load    *load
	clients int

	election time.Duration
}

func newStory(out io.Writer, binary, dir string, clients int, election time.Duration) *story {
	s := &story{out: out, clients: clients, election: election, apps: map[*procs.Member]*app{}, audit: newAudit()}
	s.cast, s.load = procs.NewCast[report](binary, dir, "app-1", "app-2", "app-3"), newLoad(s.audit)
	for _, m := range s.cast.Members {
		s.apps[m] = &app{Member: m}
	}
	return s
}

func (s *story) print(format string, args ...any) { _, _ = fmt.Fprintf(s.out, format+"\n", args...) }

// until processes reports until cond holds.
func (s *story) until(ctx context.Context, what string, cond func() bool) error {
	for !cond() {
		h, err := s.cast.Next(ctx)
		if err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
		if h.Over {
			continue
		}
		a := s.apps[h.From]
		a.Addr, a.http = h.Report.Addr, h.Report.HTTP
		switch h.Report.Kind {
		case isReady:
			a.ready = true
		case hasLeft:
			a.left = true
		}
		if h.Report.Err != "" {
			return fmt.Errorf("%s: %s: %s", a.Name, h.Report.Kind, h.Report.Err)
		}
	}
	return nil
}

func (s *story) tell(ctx context.Context) error {
	s.print("Three processes keep the accounts of %d customers. Each customer is handled by one of them.", customers)
	for _, m := range s.cast.Members {
		if err := s.start(ctx, s.apps[m]); err != nil {
			return err
		}
	}
	for _, m := range s.cast.Members {
		if err := s.join(ctx, s.apps[m]); err != nil {
			return err
		}
	}
	s.print("%d clients send requests for any customer to any process.", s.clients)
	stop := make(chan struct{})
	s.load.start(ctx, stop, s.clients)
	err := s.strike(ctx)
	close(stop)
	s.load.clients.Wait()
	if err != nil {
		return err
	}
	most, err := s.audit.verdict()
	if err != nil {
		return err
	}
	s.print("%d bookings, customers with up to %d owners one after the other: never two at once, and no booking is lost.", s.audit.tally().answered, most)
	return nil
}

// strike performs a rolling restart and then kills a process.
func (s *story) strike(ctx context.Context) error {
	s.print("A new version is rolled out, under load:")
	for _, m := range s.cast.Members {
		if err := s.restart(ctx, s.apps[m]); err != nil {
			return err
		}
	}
	rolled := s.audit.tally()
	s.print("  %d requests meanwhile, %d failed; the slowest took %v", rolled.answered, len(rolled.failures), round(rolled.slowest))
	if len(rolled.failures) > 0 {
		return fmt.Errorf("%w: %w", errFailed, errors.Join(rolled.failures[:min(3, len(rolled.failures))]...))
	}
	victim := s.apps[s.cast.Members[1]]
	if err := victim.Kill(); err != nil {
		return err
	}
	s.load.remove(victim.target)
	s.print("kill -9 %d: %s is gone, in the middle of its requests.", victim.Pid(), victim.Name)
	if err := s.until(ctx, victim.Name+" to end", func() bool { return !victim.Alive }); err != nil {
		return err
	}
	if err := s.start(ctx, victim); err != nil {
		return err
	}
	if err := s.join(ctx, victim); err != nil {
		return err
	}
	killed := s.audit.tally()
	s.print("  %d requests meanwhile, %d failed; those for its customers waited for the next owner, %v at most",
		killed.answered-rolled.answered, len(killed.failures), round(killed.slowest))
	return nil
}

// restart restarts a process as a rollout should. The process leaves the cluster while still
// serving, is taken out of rotation, and only then exits.
func (s *story) restart(ctx context.Context, a *app) error {
	begun := time.Now()
	if err := a.Tell("leave"); err != nil {
		return err
	}
	if err := s.until(ctx, a.Name+" to leave", func() bool { return a.left }); err != nil {
		return err
	}
	left := time.Since(begun)
	s.load.remove(a.target)
	a.target.pending.Wait()
	if err := a.Stop(); err != nil {
		return err
	}
	if err := s.until(ctx, a.Name+" to end", func() bool { return !a.Alive }); err != nil {
		return err
	}
	s.print("  %s has handed over its customers and left after %v", a.Name, round(left))
	if err := s.start(ctx, a); err != nil {
		return err
	}
	return s.join(ctx, a)
}

func (s *story) start(ctx context.Context, a *app) error {
	a.ready, a.left = false, false
	if err := s.cast.Start(a.Member, "-election", s.election.String()); err != nil {
		return err
	}
	if err := s.until(ctx, a.Name+" to listen", func() bool { return a.Addr != "" }); err != nil {
		return err
	}
	s.print("  %s runs as process %d and serves HTTP on %s", a.Name, a.Pid(), a.http)
	return nil
}

// join waits until a process is ready and puts it into rotation.
func (s *story) join(ctx context.Context, a *app) error {
	if err := s.until(ctx, a.Name+" to be ready", func() bool { return a.ready }); err != nil {
		return err
	}
	a.target = s.load.add(a.http)
	return nil
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

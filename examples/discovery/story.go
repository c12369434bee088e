//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

var errCallFailed = errors.New("a call failed during the rolling restart")

// A story restarts and kills the servers while the client calls them. One goroutine runs it.
type story struct {
	out      io.Writer
	settings settings
	cast     *procs.Cast[report]
	servers  []*procs.Member
	last     map[*procs.Member]report // the latest report of each process
	load     tally                    // the client's latest tally
}

func newStory(out io.Writer, binary, dir string, s settings) *story {
	cast := procs.NewCast[report](binary, dir, "orders-1", "orders-2", "orders-3", clientName)
	return &story{
		out:      out,
		settings: s,
		cast:     cast,
		servers:  cast.Members[:3],
		last:     map[*procs.Member]report{},
	}
}

func (s *story) tell(ctx context.Context) error {
	s.print("Three servers register the service \"orders\". A client finds them and makes calls.")
	for _, m := range s.cast.Members {
		if err := s.start(ctx, m); err != nil {
			return err
		}
	}
	for _, m := range s.servers {
		if err := s.awaitServing(ctx, m); err != nil {
			return err
		}
	}
	s.print("Other programs can look it up: curl http://%s/discovery/services/orders", s.last[s.servers[0]].HTTP)

	s.print("Rolling restart under load:")
	for _, m := range s.servers {
		if err := s.restart(ctx, m); err != nil {
			return err
		}
	}
	s.print("  %d calls, %d failed", s.load.Calls, s.load.Failed)
	if s.load.Failed > 0 {
		return fmt.Errorf("%w: %s", errCallFailed, s.load.LastError)
	}
	return s.kill(ctx, s.servers[1])
}

func (s *story) restart(ctx context.Context, m *procs.Member) error {
	begun := time.Now()
	if err := m.Stop(); err != nil {
		return err
	}
	if err := s.awaitDelisted(ctx, m); err != nil {
		return err
	}
	delisted := since(begun)
	if err := s.until(ctx, m.Name+" to exit", func() bool { return !m.Alive }); err != nil {
		return err
	}
	s.print("  %s was delisted after %v and exited after %v", m.Name, delisted, since(begun))
	if err := s.start(ctx, m); err != nil {
		return err
	}
	return s.awaitServing(ctx, m)
}

func (s *story) kill(ctx context.Context, m *procs.Member) error {
	before, begun := s.load, time.Now()
	if err := m.Kill(); err != nil {
		return err
	}
	s.print("kill -9 %s:", m.Name)
	if err := s.awaitDelisted(ctx, m); err != nil {
		return err
	}
	s.print("  %s was delisted after %v; its session's TTL is %v", m.Name, since(begun), s.settings.ttl())
	s.print("  %d calls meanwhile, %d failed", s.load.Calls-before.Calls, s.load.Failed-before.Failed)
	return nil
}

func (s *story) start(ctx context.Context, m *procs.Member) error {
	delete(s.last, m)
	if err := s.cast.Start(m, s.settings.args()...); err != nil {
		return err
	}
	return s.until(ctx, m.Name+" to listen", func() bool { return m.Addr != "" })
}

// awaitServing waits until a server is ready, is listed and has answered a call.
func (s *story) awaitServing(ctx context.Context, m *procs.Member) error {
	addr := s.last[m].HTTP
	err := s.until(ctx, m.Name+" to get calls", func() bool {
		return s.last[m].Ready && slices.Contains(s.load.Listed, addr) && s.load.Answers[addr] > 0
	})
	if err == nil {
		s.print("  %s gets calls at %s", m.Name, addr)
	}
	return err
}

func (s *story) awaitDelisted(ctx context.Context, m *procs.Member) error {
	return s.until(ctx, m.Name+" to be delisted", func() bool {
		return !slices.Contains(s.load.Listed, s.last[m].HTTP)
	})
}

// until takes in reports until cond holds.
func (s *story) until(ctx context.Context, what string, cond func() bool) error {
	for !cond() {
		heard, err := s.cast.Next(ctx)
		if err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
		if heard.Over {
			continue
		}
		heard.From.Addr, s.last[heard.From] = heard.Report.Addr, heard.Report
		if heard.Report.Load != nil {
			s.load = *heard.Report.Load
		}
	}
	return nil
}

func (s *story) print(format string, args ...any) { _, _ = fmt.Fprintf(s.out, format+"\n", args...) }

func since(t time.Time) time.Duration { return time.Since(t).Round(10 * time.Millisecond) }

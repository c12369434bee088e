//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	replicaNodes = 3 // the first workers, which also keep the cluster's state
	allWorkers   = 12
)

// A story is the scenario. One goroutine runs it, and only until receives reports.
type story struct {
	out      io.Writer
	cast     *procs.Cast[report]
	election time.Duration
	plan     *pool.Plan
	stints   []stint
}

func newStory(out io.Writer, binary, dir string, election time.Duration) *story {
	var names []string
	for i := range allWorkers {
		names = append(names, fmt.Sprintf("worker-%02d", i+1))
	}
	return &story{out: out, cast: procs.NewCast[report](binary, dir, names...), election: election}
}

func (s *story) print(format string, args ...any) { _, _ = fmt.Fprintf(s.out, format+"\n", args...) }

func (s *story) tell(ctx context.Context) error {
	s.print("%d tenants share %d partitions. %s has as many messages as 150 others.", tenants, partitions, hotTenant)
	for _, workers := range []int{replicaNodes, allWorkers, replicaNodes} {
		began := time.Now()
		if err := s.scale(ctx, workers); err != nil {
			return err
		}
		if err := s.awaitBalance(ctx, workers); err != nil {
			return err
		}
		s.print("%d workers, balanced after %v:", workers, time.Since(began).Round(100*time.Millisecond))
		for _, w := range s.plan.Workers {
			note := ""
			if w.ID == s.plan.For(hotTenant).Holder {
				note = "  <- " + hotTenant
			}
			s.print("  %s %4d partitions %6.0f messages/s%s", w.Name, w.Held, w.Load, note)
		}
	}
	messages, err := audit(s.stints)
	if err != nil {
		return err
	}
	s.print("%d times a tenant was handed over, after %d messages in all. None was processed twice or skipped.", len(s.stints), messages)
	return nil
}

// scale starts or stops workers until that many run.
func (s *story) scale(ctx context.Context, workers int) error {
	for i, m := range s.cast.Members {
		var err error
		switch {
		case i < workers && !m.Alive:
			err = s.cast.Start(m, "-election", s.election.String(), "-stateless="+strconv.FormatBool(i >= replicaNodes))
			if err == nil {
				err = s.until(ctx, m.Name+" to listen", func() bool { return m.Addr != "" })
			}
		case i >= workers && m.Alive:
			err = m.Stop()
		}
		if err != nil {
			return err
		}
	}
	return s.until(ctx, "workers to exit", func() bool {
		return !slices.ContainsFunc(s.cast.Members[workers:], func(m *procs.Member) bool { return m.Alive })
	})
}

// awaitBalance asks for the plan until it is balanced.
func (s *story) awaitBalance(ctx context.Context, workers int) error {
	for {
		s.plan = nil
		if err := s.cast.Members[0].Tell("plan"); err != nil {
			return err
		}
		if err := s.until(ctx, "a balanced plan", func() bool { return s.plan != nil }); err != nil {
			return err
		}
		if len(s.plan.Workers) == workers && balanced(s.plan) {
			return nil
		}
		time.Sleep(pollEvery)
	}
}

// balanced reports whether the planner has seen the hot tenant, nothing is moving, and no worker is
// more than a fifth above the mean. A partition cannot be divided, so it may exceed that by itself.
func balanced(plan *pool.Plan) bool {
	total, hot := 0.0, plan.For(hotTenant)
	for _, a := range plan.Partitions {
		if total += a.Load; a.Holder == "" || a.Holder != a.Worker {
			return false
		}
	}
	limit := 1.2 * total / float64(len(plan.Workers))
	return hot.Load > total/10 && !slices.ContainsFunc(plan.Workers, func(w pool.Worker) bool {
		return w.Load > limit && (w.ID != hot.Holder || w.Load > 1.01*hot.Load)
	})
}

// until processes reports until cond holds.
func (s *story) until(ctx context.Context, what string, cond func() bool) error {
	for !cond() {
		h, err := s.cast.Next(ctx)
		switch r := h.Report; {
		case err != nil:
			return fmt.Errorf("wait for %s: %w", what, err)
		case r.Addr != "":
			h.From.Addr = r.Addr
		case r.Plan != nil:
			s.plan = r.Plan
		default:
			s.stints = append(s.stints, r.Stints...)
		}
	}
	return nil
}

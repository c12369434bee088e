package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

const (
	// The pause between two checks doubles from firstWaitPoll to waitPoll, because most restarts are brief.
	firstWaitPoll = 50 * time.Millisecond
	waitPoll      = 500 * time.Millisecond
	// silence is how long one of several nodes may take to answer before it counts as down.
	silence = 10 * time.Second
)

func (a *app) waitCommand() *cobra.Command {
	var available bool
	cmd := a.local(&cobra.Command{
		Use:   "wait",
		Short: "Wait until it is safe to stop the next node",
		Long: `Wait until the cluster is healthy, every running node is ready and no replica has
to move. After a restart, point --url at the restarted node, because the others may
not have noticed the restart yet. A node that does not answer yet is tried again.
Without --timeout, the command waits indefinitely.

A node is ready once it has caught up, and its tasks and callbacks have worked if
they work on a peer. Work that begins to fail later does not delay the command, so
that a fix can be rolled out.

If --url has several nodes, each of them that answers is asked.`,
		ValidArgsFunction: cobra.NoFileCompletions,
	}, func(r *run) error {
		if err := r.connect(); err != nil {
			return err
		}
		p := r.progress("Waiting")
		defer p.clear()
		var reason error
		reminded := false
		for pause := firstWaitPoll; ; pause = min(2*pause, waitPoll) {
			s, caveats, err := r.settled(available)
			if s.JobsHeld && !reminded {
				p.clear()
				r.log.jobHoldOf(s)
				reminded = true
			}
			switch {
			case err == nil:
				p.clear()
				for _, caveat := range caveats {
					r.log.line("%v", caveat)
				}
				return r.result(s, func() { r.out.line("%v", r.out.headline(s)) })
			case errors.Is(err, admin.ErrUnauthenticated), errors.Is(err, admin.ErrForbidden):
				return err
			case r.ctx.Err() == nil || reason == nil:
				reason = err
			}
			p.update(0, 0, reason)
			select {
			case <-time.After(pause):
			case <-r.ctx.Done():
				return fmt.Errorf("gave up waiting: %w", reason)
			}
		}
	})
	cmd.Flags().BoolVar(&available, "available", false, "wait only until every shard has an owner")
	return cmd
}

// settled returns an error that says what the wait command is still waiting for. Otherwise it
// says what it could not check.
func (r *run) settled(availableOnly bool) (s admin.Status, caveats []string, err error) {
	err = r.chooseNode()
	if err == nil {
		s, err = ask(r, r.client.Status)
	}
	if err != nil || availableOnly && s.Verdict != node.VerdictUnavailable {
		return s, nil, err
	}
	readiness := func(context.Context) (admin.Readiness, error) {
		// A node of an older release answers for itself only at its own address.
		for _, c := range r.clients {
			if c == r.client {
				continue
			}
			if !r.answers(c) {
				caveats = append(caveats, printable.URL(c.URL)+" does not answer, and was not checked.")
			} else if err := r.do(c.Startup); err != nil {
				return admin.Readiness{}, err
			}
		}
		return ask(r, r.client.Readiness)
	}
	advice := s.AdviseOnRestart(r.ctx, readiness, func(context.Context) ([]admin.Move, error) { return ask(r, r.client.Plan) })
	// With several addresses, the nodes of the caveat may have answered at their own.
	if advice.Caveat != "" && len(r.clients) == 1 {
		caveats = append(caveats, advice.Caveat)
	}
	if errors.Is(advice.Obstacle, admin.ErrUnhealthy) {
		return s, nil, base.Mark(advice.Obstacle, &verdictError{s.Verdict})
	}
	return s, caveats, advice.Obstacle
}

// answers reports whether a node's admin API answers at all.
func (r *run) answers(c *admin.Client) bool {
	ctx, cancel := context.WithTimeout(r.ctx, silence)
	defer cancel()
	_, err := c.Status(ctx)
	_, refused := errors.AsType[*admin.Error](err)
	return err == nil || refused
}

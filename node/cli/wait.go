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
		Long: `Wait until the node at --url has caught up, the cluster is healthy and no replica
has to move. After a restart, point --url at the restarted node. A node that does
not answer yet is tried again. Without --timeout, the command waits indefinitely.

The command also waits until the node's loops, tasks and callbacks work, if they
work on a peer. Work that fails on other nodes does not delay it, so that a fix
can be rolled out. The command then names the node that is not ready.

If --url has several nodes, each of them that answers must have caught up, and
its work must succeed. So give only the restarted node during a rollback.`,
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
			s, silent, err := r.settled(available)
			if s.JobsHeld && !reminded {
				p.clear()
				r.log.jobHoldOf(s)
				reminded = true
			}
			switch {
			case err == nil:
				p.clear()
				for _, url := range silent {
					r.log.line("%v does not answer, and was not checked.", url)
				}
				if !available {
					r.noteOtherNodes()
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
// returns the addresses that it could not check.
func (r *run) settled(availableOnly bool) (s admin.Status, silent []string, err error) {
	err = r.chooseNode()
	if err == nil {
		s, err = ask(r, r.client.Status)
	}
	if err != nil || availableOnly && s.Verdict != node.VerdictUnavailable {
		return s, nil, err
	}
	startup := func(context.Context) error {
		for _, c := range r.clients {
			if c != r.client && !r.answers(c) {
				silent = append(silent, printable.URL(c.URL))
			} else if err := r.do(c.Startup); err != nil {
				return err
			}
		}
		return nil
	}
	err = s.CheckRestart(r.ctx, startup, func(context.Context) ([]admin.Move, error) { return ask(r, r.client.Plan) })
	if errors.Is(err, admin.ErrUnhealthy) {
		err = base.Mark(err, &verdictError{s.Verdict})
	}
	return s, silent, err
}

// noteOtherNodes names the nodes that may run a broken release. They do not delay the command, because the node
// that it has checked may be part of the rollback.
func (r *run) noteOtherNodes() {
	ctx, cancel := context.WithTimeout(r.ctx, restartPatience)
	defer cancel()
	readiness, err := r.client.Readiness(ctx)
	switch {
	case err != nil:
		r.log.line("The other nodes could not be checked: %v", err)
	case !readiness.Started:
		r.log.line("Another node needs attention: %v.", readiness.Reason)
	}
	if len(readiness.FailedClients) > 0 {
		r.log.line("Check that no new release has caused the recent failure of %v.", joinSome(readiness.FailedClients, 7))
	}
}

// answers reports whether a node's admin API answers at all.
func (r *run) answers(c *admin.Client) bool {
	ctx, cancel := context.WithTimeout(r.ctx, silence)
	defer cancel()
	_, err := c.Status(ctx)
	_, refused := errors.AsType[*admin.Error](err)
	return err == nil || refused
}
